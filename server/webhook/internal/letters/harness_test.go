package letters

import (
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

// add stores a consumer's dead letters for some records of the topic t, and returns the offset of the last dead letter.
func (d *deadTopic) add(partition int, consumer string, first, count int64) int64 {
	d.t.Helper()
	var b batch.Builder
	for offset := first; offset < first+count; offset++ {
		h := Headers{Topic: "t", Original: Position{Offset: offset}, Consumer: consumer}
		b.Add(new(h.Wrap(batch.Record{})))
	}
	acks, err := d.engine.Commit(d.t.Context(), store.Unit{Appends: []store.Append{{
		Partition: store.Partition{Topic: "dead", Number: partition}, Batch: b.Build(),
	}}})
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

func (d *deadTopic) resolve(states *States, record int64, state State) *States {
	view := d.consumerView(states)
	l, _ := view.Find(Position{Offset: record})
	return view.Resolve(l, state)
}
