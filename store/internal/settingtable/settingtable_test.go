package settingtable

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/oncelog/oncelog/store"
)

// TestReadersEndUpWithTheSameSettings: however seldom they ask, and in bounded memory.
func TestReadersEndUpWithTheSameSettings(t *testing.T) {
	t.Parallel()
	type reader struct {
		every   int
		version uint64
		copy    map[[2]string]string
		wholes  int
	}

	readers := []*reader{{every: 1}, {every: 100}, {every: 3 * minHistory}}
	random, want := rand.New(rand.NewPCG(1, 2)), map[[2]string]string{}
	var table Table
	for step := range 6*minHistory + 1 {
		s := store.Setting{TopicID: fmt.Sprint(random.IntN(5)), Name: fmt.Sprint(random.IntN(5)), Value: fmt.Append(nil, step)}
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
				r.wholes++
			}

			for _, s := range u.Settings {
				if r.copy[[2]string{s.TopicID, s.Name}] = string(s.Value); s.Value == nil {
					delete(r.copy, [2]string{s.TopicID, s.Name})
				}
			}
			if !maps.Equal(r.copy, want) {
				t.Fatalf("step %d: the reader of every %d has %v, want %v", step, r.every, r.copy, want)
			}
		}
	}
	if readers[0].wholes != 1 || readers[1].wholes != 1 || readers[2].wholes != 3 || len(table.history) > 2*minHistory {
		t.Errorf("whole updates: %d, %d, %d; history: %d",
			readers[0].wholes, readers[1].wholes, readers[2].wholes, len(table.history))
	}

	if other := new(Table); !other.changesSince(readers[0].version).Whole {
		t.Error("another table knows the version")
	}
}
