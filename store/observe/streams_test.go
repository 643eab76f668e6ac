package observe_test

import (
	"log/slog"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/observe"
)

// TestProducersOfStreamsAreSoonForgotten: their topics come and go in any number.
func TestProducersOfStreamsAreSoonForgotten(t *testing.T) {
	const many = 2100 // each counts in its partition, and in all
	inner := memory.Open(memory.Options{})
	r := &rig{t: t, Engine: observe.New(inner, slog.New(slog.DiscardHandler), "")}
	write := func(expireAfterMs int64) (id int64) {
		config := store.DefaultConfig()
		config.ExpireAfterMs = expireAfterMs
		if _, err := inner.CreateTopic(t.Context(), p.Topic, 1, config); err != nil {
			t.Fatal(err)
		}
		id = r.pid()
		r.gives("", appendOf(p, id, 0, 0, "a", 1))
		if err := inner.DeleteTopic(t.Context(), p.Topic); err != nil {
			t.Fatal(err)
		}
		return id
	}
	lasting, first, last := write(0), write(1000), int64(0)
	for range many {
		last = write(1000)
	}
	for id, want := range map[int64]int64{lasting: 1, first: 0, last: 1} {
		if got := r.Counters(id, &p).Accepted; got != want {
			t.Errorf("producer %d has %d appends, want %d", id, got, want)
		}
	}
}
