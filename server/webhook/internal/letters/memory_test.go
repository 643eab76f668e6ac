package letters

import (
	"context"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store"
)

// flood takes memory for a new index of a caller until the budget refuses, and returns how much it got.
func flood(b *memoryBudget, caller string) (has int64) {
	for b.tryReserve(caller, has, 200) {
		has += 200
	}
	return has
}

func TestFloodsLeaveMemoryForOtherIndexes(t *testing.T) {
	t.Parallel()
	const limit = 1 << 20
	many := slices.Repeat([]string{"worker"}, 100)
	for name, floods := range map[string][]string{
		"one topic of another caller":   {"worker"},
		"many topics of another caller": many,
		"topics of the same caller":     {"admin", "admin", "admin"},
		"both":                          append([]string{"admin"}, many...),
	} {
		b := &memoryBudget{limit: limit, usageByPrincipal: map[string]principalMemoryUsage{}}
		for _, caller := range floods {
			flood(b, caller)
		}
		if got := flood(b, "admin"); got < limit/128 || b.used > limit {
			t.Errorf("after floods in %s, a new index got %d bytes and %d are used, want at least %d and at most %d",
				name, got, b.used, limit/128, limit)
		}
	}
}

// countingEngine counts the reads of records.
type countingEngine struct {
	store.Engine
	reads int
}

func (e *countingEngine) Read(ctx context.Context, r store.Read) (store.Records, error) {
	e.reads++
	return e.Engine.Read(ctx, r)
}

func TestErasedDeadLettersAreForgottenWithoutReading(t *testing.T) {
	t.Parallel()
	d := newDeadTopic(t, 2)
	engine := &countingEngine{Engine: d.engine}
	d.factory = NewIndexFactory(engine, testMemory)
	d.index = d.factory.NewIndex("dead", "anna")
	d.add(0, "c", 0, 3)
	d.add(1, "c", 3, 3)
	before, reads, used := d.consumerView(nil), engine.reads, d.factory.memory.used

	d.index.RemoveErased([]Position{{0, 1}, {0, 1}, {0, 99}})
	d.index.RemoveErased([]Position{{1, 0}, {7, 0}})
	var open []int64
	for l := range d.consumerView(nil).Unresolved(Position{}) {
		open = append(open, l.Original.Offset)
	}
	if !slices.Equal(open, []int64{0, 2, 4, 5}) {
		t.Errorf("the open dead letters are %v, want [0 2 4 5]", open)
	}
	if engine.reads != reads {
		t.Errorf("got %d more reads, want 0", engine.reads-reads)
	}
	if got, want := d.factory.memory.used, used/6*4; got != want {
		t.Errorf("the index uses %d bytes, want %d", got, want)
	}
	if open, _ := before.Count(); open != 6 {
		t.Errorf("the earlier snapshot has %d dead letters, want it to keep its 6", open)
	}
}
