package letters

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestMailboxAgainstAModel adds, marks and trims letters at random, and compares with a map of each record's newest letter.
func TestMailboxAgainstAModel(t *testing.T) {
	t.Parallel()
	const records, partitions = 30, 2
	type newest struct {
		offset int64
		state  State
	}

	for seed := range uint64(20) {
		r, d := rand.New(rand.NewPCG(seed, 0)), newDeadTopic(t, partitions)
		model, states := map[int64]newest{}, &States{}
		for step := range 200 {
			record := r.Int64N(records)
			partition := int(record % partitions)
			letter, exists := model[record]
			switch action := r.IntN(20); {
			case action < 6:
				model[record] = newest{offset: d.add(partition, []string{"c", ""}[action%2], record, 1)}
			case action < 10:
				d.add(partition, "other", record, 1)
			case !exists:
			case action < 19:
				letter.state = []State{Resent, Dismissed}[action%2]
				model[record], states = letter, storedAndParsed(t, d.close(states, record, letter.state))
			default:
				d.trim(partition, letter.offset)
				for other, l := range model {
					if int(other%partitions) == partition && l.offset < letter.offset {
						delete(model, other)
					}
				}
			}

			view := d.consumerView(states)
			var open []*DeadLetter
			for record := range int64(records) {
				l, state := view.Find(Position{Offset: record})
				if want, exists := model[record]; (l != nil) != exists || exists && (newest{l.Stored.Offset, state}) != want {
					t.Fatalf("seed %d, step %d: record %d has %+v with the mark %d, want %+v", seed, step, record, l, state, want)
				}
				if l != nil && state == Unresolved {
					open = append(open, l)
				}
			}

			if got := slices.Collect(view.Unresolved(Position{})); !slices.Equal(got, open) {
				t.Fatalf("seed %d, step %d: %d letters are listed, and %d are open", seed, step, len(got), len(open))
			}
		}

		if d.index.Close(); d.factory.memory.used != 0 || len(d.factory.memory.usageByPrincipal) > 0 {
			t.Fatalf("seed %d: %d bytes were not given back", seed, d.factory.memory.used)
		}
	}
}

func TestRunsReachAcrossTheLettersOfOthers(t *testing.T) {
	t.Parallel()
	d, states := newDeadTopic(t, 1), &States{}
	for record := range int64(10) {
		d.add(0, "c", record, 1)
		d.add(0, "other", record, 1)
		states = d.close(states, record, Resent)
	}

	d.add(0, "c", 10, 1)
	if got := fmt.Sprint(states.Resolved); got != "map[0:[{0 18 1}]]" {
		t.Errorf("runs %s", got)
	}

	d.trim(0, 19)
	if got := fmt.Sprint(d.close(states, 10, Dismissed).Resolved); got != "map[0:[{20 20 2}]]" {
		t.Errorf("after a trim: runs %s", got)
	}
}
