package observe_test

import (
	"log/slog"
	"strconv"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/observe"
)

// Any number of streams may be created and deleted, so their producers' counters must not accumulate.
func TestProducersOfDeletedTopicsAreForgotten(t *testing.T) {
	t.Parallel()
	inner := memory.Open(memory.Options{})
	r := &rig{t: t, Engine: observe.New(inner, slog.New(slog.DiscardHandler), "")}
	write := func(topic string, ids ...int64) {
		if _, err := inner.CreateTopic(t.Context(), topic, 1, store.DefaultConfig()); err != nil {
			t.Fatal(err)
		}
		for _, id := range ids {
			r.wantCommit("", appendOf(store.Partition{Topic: topic}, id, 0, 0, "a", 1))
		}
	}

	remove := func(topic string) {
		if err := inner.DeleteTopic(t.Context(), topic); err != nil {
			t.Fatal(err)
		}
	}

	short, both, successor := r.newProducer(), r.newProducer(), r.newProducer()
	write("lasting", both)
	write("stream", short, both)
	remove("stream")
	write("again")
	remove("again")
	write("again", successor)

	for n := range 1024 {
		write(strconv.Itoa(n))
		remove(strconv.Itoa(n))
	}

	for _, c := range []struct {
		id    int64
		where *store.Partition
		want  int64
	}{
		{short, &store.Partition{Topic: "stream"}, 0},
		{short, nil, 0},
		{both, &store.Partition{Topic: "stream"}, 0},
		{both, &store.Partition{Topic: "lasting"}, 1},
		{both, nil, 2},
		{successor, &store.Partition{Topic: "again"}, 1},
	} {
		if got := r.Counters(c.id, c.where).Accepted; got != c.want {
			t.Errorf("producer %d has %d appends in %v, want %d", c.id, got, c.where, c.want)
		}
	}
}
