package letters

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/server/internal/settings"
)

// usersOfDead lists the consumers that use the dead-letter topic dead, with the states of their dead letters.
type usersOfDead map[settings.Key]*States

func (u usersOfDead) MayHaveDeadLetters() bool { return len(u) > 0 }

func (u usersOfDead) OfConsumer(k settings.Key) (string, *States) { return "dead", u[k] }

func (u usersOfDead) TopicsInUse() map[string]settings.Key {
	topics := map[string]settings.Key{}
	for k := range u {
		topics["dead"] = k
	}
	return topics
}

func TestWatcherCountsForEachConsumer(t *testing.T) {
	t.Parallel()
	d := newDeadTopic(t, 1)
	d.add(0, "c", 0, 3)
	d.add(0, "b", 0, 1)
	b, c := settings.Key{Topic: "t", Consumer: "b"}, settings.Key{Topic: "t", Consumer: "c"}
	users := usersOfDead{b: nil, c: nil}
	w := NewWatcher(d.engine, testMemory, users)
	w.WatchConsumers(map[settings.Key]Owner{b: {Topic: "t", Consumer: "b"}, c: {Topic: "t", Consumer: "c"}})
	w.EnsureIndex("dead", "anna").CatchUp(t.Context())
	if got := w.Summaries(); len(got) != 2 || got[0].Key != b || got[0].Unresolved != 1 || got[1].Unresolved != 3 {
		t.Fatalf("%+v", got)
	}

	users[c] = d.close(nil, 1, Dismissed)
	watched := w.WatchedConsumers()
	delete(watched, b)
	w.WatchConsumers(watched)
	if got := w.Summaries(); len(got) != 1 || got[0].Key != c || got[0].Unresolved != 2 {
		t.Fatalf("after a dismissal and a deletion: %+v", got)
	}
}

func TestPollingLastsWhileAConsumerMayHaveDeadLetters(t *testing.T) {
	t.Parallel()
	users := usersOfDead{}
	w := NewWatcher(newDeadTopic(t, 1).engine, testMemory, users)
	for range 2 {
		if w.BeginPolling() {
			t.Fatal("polling begins without a consumer")
		}
		users[settings.Key{Topic: "t", Consumer: "c"}] = nil
		if first, second := w.BeginPolling(), w.BeginPolling(); !first || second {
			t.Fatalf("the first caller begins: %v, the second: %v", first, second)
		}

		used := w.EnsureIndex("dead", "")
		w.EnsureIndex("unused", "")
		if !w.CloseUnusedIndexes() || w.Index("dead") != used || w.Index("unused") != nil {
			t.Fatal("polling has ended, or the wrong index was closed")
		}
		if clear(users); w.CloseUnusedIndexes() || w.Index("dead") != nil {
			t.Fatal("polling or the index has outlived the last consumer")
		}
	}
}

func TestEarlyPoll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := NewWatcher(newDeadTopic(t, 1).engine, testMemory, usersOfDead{})
		w.RequestEarlyPoll()
		w.RequestEarlyPoll()
		for _, want := range []time.Duration{minPollInterval, pollInterval} {
			began := time.Now()
			if w.WaitForNextPoll(t.Context()); time.Since(began) != want {
				t.Errorf("the wait took %v, want %v", time.Since(began), want)
			}
		}
	})
}
