package durable

import (
	"testing"
	"testing/synctest"

	"github.com/oncelog/oncelog/store/fair"
)

// startLocking calls lock in the background, and returns once it has the lock or is blocked.
func startLocking(lock func() (fair.Pass, error)) chan fair.Pass {
	granted := make(chan fair.Pass, 1)
	go func() {
		if pass, err := lock(); err == nil {
			granted <- pass
		}
	}()
	synctest.Wait()
	return granted
}

func TestProducerLockExcludesOnlyTheSameProducer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newStreamLocks()
		lock := func(topic, producer string) chan fair.Pass {
			return startLocking(func() (fair.Pass, error) { return l.lockProducer(t.Context(), topic, producer) })
		}

		first, second := lock("ds.a", "p"), lock("ds.a", "p")
		if len(second) > 0 {
			t.Error("two writes of one producer hold its lock, want the second to wait")
		}

		for _, other := range []chan fair.Pass{lock("ds.a", "q"), lock("ds.b", "p"), lock("ds.a", ""), lock("ds.a", "")} {
			<-other
		}
		(<-first).Leave()
		<-second
	})
}

func TestSharedLockDoesNotOvertakeExclusiveLock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newStreamLocks()
		lock := func(mode lockMode) chan fair.Pass {
			return startLocking(func() (fair.Pass, error) { return l.lockStream(t.Context(), "ds.a", mode) })
		}
		earlier, exclusive, later := lock(sharedLock), lock(exclusiveLock), lock(sharedLock)
		if len(exclusive)+len(later) > 0 {
			t.Fatal("a later request got the lock, want both to wait for the first")
		}
		(<-earlier).Leave()
		(<-exclusive).Leave()
		<-later
	})
}
