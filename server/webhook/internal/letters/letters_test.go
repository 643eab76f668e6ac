package letters

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/memory"
)

// deadTopic is the topic dead in an engine of its own, with an index.
type deadTopic struct {
	t       *testing.T
	engine  *memory.Store
	factory *IndexFactory
	index   *Index
}

const testMemory = 64 << 20

func newDeadTopic(t *testing.T, partitions int) *deadTopic {
	t.Helper()
	engine, config := memory.Open(memory.Options{}), store.DefaultConfig()
	t.Cleanup(func() { engine.Close() })
	config.MaxBatchBytes = store.MaxPayloadBytes
	if _, err := engine.CreateTopic(t.Context(), "dead", partitions, config); err != nil {
		t.Fatal(err)
	}
	factory := NewIndexFactory(engine, testMemory)
	return &deadTopic{t: t, engine: engine, factory: factory, index: factory.NewIndex("dead", "anna")}
}

// add stores a consumer's letters for some records of the topic t, and returns the offset of the last letter.
func (d *deadTopic) add(partition int, consumer string, first, count int64) int64 {
	d.t.Helper()
	var b batch.Builder
	for offset := first; offset < first+count; offset++ {
		h := Headers{Topic: "t", Original: Position{Offset: offset}, Consumer: consumer}
		b.Add(new(h.Wrap(batch.Record{})))
	}
	acks, err := d.engine.Commit(d.t.Context(), store.Unit{Appends: []store.Append{{Partition: store.Partition{Topic: "dead", Number: partition}, Batch: b.Build()}}})
	if err != nil {
		d.t.Fatal(err)
	}
	return acks[0].LastOffset
}

func (d *deadTopic) trim(partition int, before int64) {
	d.t.Helper()
	if _, err := d.engine.Trim(d.t.Context(), store.Partition{Topic: "dead", Number: partition}, before); err != nil {
		d.t.Fatal(err)
	}
}

func (d *deadTopic) consumerView(states *States) ConsumerView {
	return d.index.CatchUp(d.t.Context()).ConsumerView(Owner{Topic: "t", Consumer: "c"}, states)
}

func (d *deadTopic) close(states *States, record int64, state State) *States {
	view := d.consumerView(states)
	l, _ := view.Find(Position{Offset: record})
	return view.Resolve(l, state)
}

func storedAndParsed(t *testing.T, m *States) *States {
	t.Helper()
	text, err := json.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return ParseStates(text)
}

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

func TestIndexKeepsTheFirstLetters(t *testing.T) {
	t.Parallel()
	d := newDeadTopic(t, 1)
	d.add(0, "c", 0, MaxDeadLetters/2)
	d.add(0, "c", MaxDeadLetters/2, MaxDeadLetters/2)
	if view := d.consumerView(nil); !view.Complete() {
		t.Error("the list is incomplete at the limit")
	}
	d.add(0, "c", MaxDeadLetters, 1)
	full := d.consumerView(nil)
	if _, why := full.snapshot.Incomplete(); !errors.Is(why, ErrTooMany) || d.consumerView(nil) != full {
		t.Errorf("beyond the limit: %v", why)
	}
	d.trim(0, 1)
	view := d.consumerView(nil)
	if open, _ := view.Count(); !view.Complete() || open != MaxDeadLetters {
		t.Errorf("after a trim, %d letters are open", open)
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"t/0/1", "t/1024/1", "t/0/-1", "t/0/9007199254740992", "/0/0", "t/0/1/2"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, origin string) {
		h, ok := Parse([]batch.Header{{Name: headerOrigin, Value: origin}})
		if again, _ := Parse(h.Wrap(batch.Record{}).Headers); ok && (again != h || h.Original.Offset < 0 || h.Original.Partition >= store.MaxPartitions) {
			t.Errorf("%q is %+v, and then %+v", origin, h, again)
		}
	})
}
