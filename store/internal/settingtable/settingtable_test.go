package settingtable

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/oncelog/oncelog/store"
)

// Readers get the same settings however seldom they ask for changes, and the table's history stays bounded.
func TestReadersEndUpWithTheSameSettings(t *testing.T) {
	t.Parallel()
	type reader struct {
		every       int
		version     uint64
		copy        map[[2]string]string
		fullUpdates int
	}

	readers := []*reader{{every: 1}, {every: 100}, {every: 3 * minHistory}}
	random, want := rand.New(rand.NewPCG(1, 2)), map[[2]string]string{}
	var table Table
	for step := range 6*minHistory + 1 {
		s := store.Setting{
			TopicID: fmt.Sprint(random.IntN(5)), Name: fmt.Sprint(random.IntN(5)), Value: fmt.Append(nil, step),
		}
		switch n := random.IntN(100); {
		case n == 0:
			table.Replace(s)
			want = map[[2]string]string{{s.TopicID, s.Name}: string(s.Value)}
		case n < 5:
			table.DeleteTopic(s.TopicID)
			maps.DeleteFunc(want, func(key [2]string, _ string) bool { return key[0] == s.TopicID })
		case n < 30:
			table.Put(store.Setting{TopicID: s.TopicID, Name: s.Name})
			delete(want, [2]string{s.TopicID, s.Name})
		default:
			table.Put(s)
			want[[2]string{s.TopicID, s.Name}] = string(s.Value)
		}

		for _, r := range readers {
			if step%r.every != 0 {
				continue
			}
			u := table.changesSince(r.version)
			if r.version = u.Version; u.Whole {
				r.copy = map[[2]string]string{}
				r.fullUpdates++
			}

			for _, s := range u.Settings {
				if r.copy[[2]string{s.TopicID, s.Name}] = string(s.Value); s.Value == nil {
					delete(r.copy, [2]string{s.TopicID, s.Name})
				}
			}
			if !maps.Equal(r.copy, want) {
				t.Fatalf("step %d: the reader that asks every %d steps has %v, want %v", step, r.every, r.copy, want)
			}
		}
	}

	if readers[0].fullUpdates != 1 || readers[1].fullUpdates != 1 || readers[2].fullUpdates != 3 {
		t.Errorf("the readers got %d, %d and %d full updates, want 1, 1 and 3",
			readers[0].fullUpdates, readers[1].fullUpdates, readers[2].fullUpdates)
	}
	if len(table.history) > 2*minHistory {
		t.Errorf("the history has %d entries, want at most %d", len(table.history), 2*minHistory)
	}

	if other := new(Table); !other.changesSince(readers[0].version).Whole {
		t.Error("another table sent a partial update for this table's version, want a full one")
	}
}
