package bolt

import (
	"context"
	"sync"
	"time"
)

// promptCommitTime is how long a caller waits for its request before it also watches its context. A healthy disk
// commits nearly every request within this time.
const promptCommitTime = 20 * time.Millisecond

// A commitWaiter lets callers wait for the commit loop without calling Done on their contexts in the common case.
// That call allocates a channel, and it makes the server's contexts start timers and register with their parents,
// which costs more than everything else that the engine allocates for an append. In exchange, a caller may notice
// the end of its context up to promptCommitTime late. The commit loop still skips that caller's request at once.
type commitWaiter struct {
	timers sync.Pool // holds stopped timers
}

// wait returns nil once done is closed, or ctx's error if ctx ends first.
func (w *commitWaiter) wait(ctx context.Context, done <-chan struct{}) error {
	if w.closesPromptly(done) {
		return nil
	}

	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (w *commitWaiter) closesPromptly(done <-chan struct{}) bool {
	timer, reused := w.timers.Get().(*time.Timer)
	if reused {
		timer.Reset(promptCommitTime)
	} else {
		timer = time.NewTimer(promptCommitTime)
	}
	defer w.timers.Put(timer)
	defer timer.Stop()

	select {
	case <-done:
		return true
	case <-timer.C:
		return false
	}
}
