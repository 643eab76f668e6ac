package letters

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// The test adds, resolves and trims dead letters at random, and compares the view with a map of each record's newest
// dead letter.
func TestConsumerViewAgainstAModel(t *testing.T) {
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
				model[record], states = letter, roundTrip(t, d.resolve(states, record, letter.state))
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
					t.Fatalf("seed %d, step %d: record %d has %+v with the state %d, want %+v",
						seed, step, record, l, state, want)
				}
				if l != nil && state == Unresolved {
					open = append(open, l)
				}
			}

			if got := slices.Collect(view.Unresolved(Position{})); !slices.Equal(got, open) {
				t.Fatalf("seed %d, step %d: got %d unresolved dead letters, want the model's %d",
					seed, step, len(got), len(open))
			}
		}

		d.index.Close()
		if d.factory.memory.used != 0 || len(d.factory.memory.usageByPrincipal) > 0 {
			t.Fatalf("seed %d: %d bytes are in use after Close, want none", seed, d.factory.memory.used)
		}
	}
}

func TestRunsReachAcrossTheDeadLettersOfOthers(t *testing.T) {
	t.Parallel()
	d, states := newDeadTopic(t, 1), &States{}
	for record := range int64(10) {
		d.add(0, "c", record, 1)
		d.add(0, "other", record, 1)
		states = d.resolve(states, record, Resent)
	}

	d.add(0, "c", 10, 1)
	if got := fmt.Sprint(states.Resolved); got != "map[0:[{0 18 1}]]" {
		t.Errorf("got the runs %s, want one from 0 to 18", got)
	}

	d.trim(0, 19)
	if got := fmt.Sprint(d.resolve(states, 10, Dismissed).Resolved); got != "map[0:[{20 20 2}]]" {
		t.Errorf("after a trim, got the runs %s, want only offset 20", got)
	}
}

func roundTrip(t *testing.T, m *States) *States {
	t.Helper()
	text, err := json.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return ParseStates(text)
}
