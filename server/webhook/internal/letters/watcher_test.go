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
		t.Fatalf("Summaries = %+v, want 1 unresolved dead letter for b and 3 for c", got)
	}

	users[c] = d.resolve(nil, 1, Dismissed)
	watched := w.WatchedConsumers()
	delete(watched, b)
	w.WatchConsumers(watched)
	if got := w.Summaries(); len(got) != 1 || got[0].Key != c || got[0].Unresolved != 2 {
		t.Fatalf("after a dismissal and a deletion, Summaries = %+v, want only c with 2", got)
	}
}

func TestPollingLastsWhileAConsumerMayHaveDeadLetters(t *testing.T) {
	t.Parallel()
	users := usersOfDead{}
	w := NewWatcher(newDeadTopic(t, 1).engine, testMemory, users)
	for range 2 {
		if w.BeginPolling() {
			t.Fatal("BeginPolling = true without a consumer, want false")
		}
		users[settings.Key{Topic: "t", Consumer: "c"}] = nil
		if first, second := w.BeginPolling(), w.BeginPolling(); !first || second {
			t.Fatalf("BeginPolling = %v and then %v, want true and then false", first, second)
		}

		used := w.EnsureIndex("dead", "")
		w.EnsureIndex("unused", "")
		if !w.CloseUnusedIndexes() || w.Index("dead") != used || w.Index("unused") != nil {
			t.Fatal("CloseUnusedIndexes ended the polling or closed the wrong index, want only the unused index closed")
		}
		clear(users)
		if w.CloseUnusedIndexes() || w.Index("dead") != nil {
			t.Fatal("polling or the index continues without a consumer, want both ended")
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
			w.WaitForNextPoll(t.Context())
			if time.Since(began) != want {
				t.Errorf("the wait took %v, want %v", time.Since(began), want)
			}
		}
	})
}
