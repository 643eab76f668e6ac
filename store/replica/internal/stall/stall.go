// Package stall provides idle timeouts, which limit how long a request may go without progress instead of how
// long it may take in total. With a total timeout, a large transfer over a slow link never finishes, because
// every attempt times out and starts over.
//
// [Watch] and [Limit] attach a timer to a context. The HTTP transport reports progress to that timer with
// [Sent] and [Received].
package stall

import (
	"context"
	"sync"
	"time"
)

// Bytes that have been sent may still be in network buffers, where their progress is invisible. Each sent byte
// therefore extends the timeout by its transfer time at slowBytesPerSecond, up to a total of maxDrainTime.
const (
	slowBytesPerSecond = 256 << 10
	maxDrainTime       = 15 * time.Second
)

// Timer is an idle timer: it calls a function when no progress has been reported for a set duration. It is safe
// for concurrent use.
type Timer struct {
	limit  time.Duration
	parent *Timer // the parent context's timer, which receives the same progress reports; may be nil

	mu       sync.Mutex
	timer    *time.Timer
	deadline time.Time
}

type timerContextKey struct{}

func timerFromContext(ctx context.Context) *Timer {
	t, _ := ctx.Value(timerContextKey{}).(*Timer)
	return t
}

// Watch starts a timer that calls stalled after the duration limit without progress. Progress reported on the
// returned context extends this timer and any timers that ctx already carries.
func Watch(ctx context.Context, limit time.Duration, stalled func()) (context.Context, *Timer) {
	t := &Timer{
		limit:    limit,
		parent:   timerFromContext(ctx),
		timer:    time.AfterFunc(limit, stalled),
		deadline: time.Now().Add(limit),
	}
	return context.WithValue(ctx, timerContextKey{}, t), t
}

// Limit returns a context that is canceled once no progress has been reported on it for the duration limit.
func Limit(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	ctx, t := Watch(ctx, limit, cancel)
	return ctx, func() {
		t.Stop()
		cancel()
	}
}

// Detach returns a context whose progress reports do not reach the timers in ctx. Retries use it, because
// resending the same bytes is not progress for the overall operation.
func Detach(ctx context.Context) context.Context {
	return context.WithValue(ctx, timerContextKey{}, (*Timer)(nil))
}

// Stop suspends the timer until [Timer.Restart] is called.
func (t *Timer) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer.Stop()
}

// Restart starts the timer again with its full timeout.
func (t *Timer) Restart() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deadline = time.Now().Add(t.limit)
	t.timer.Reset(t.limit)
}

// Sent reports that some bytes of a request were handed to the network. It extends the timers in ctx, and
// allows extra time for those bytes to drain from network buffers.
func Sent(ctx context.Context, bytes int) {
	drainTime := time.Duration(bytes) * time.Second / slowBytesPerSecond
	for t := timerFromContext(ctx); t != nil; t = t.parent {
		t.adjustDeadline(func(left time.Duration) time.Duration {
			return min(max(left, t.limit)+drainTime, t.limit+maxDrainTime)
		})
	}
}

// Received reports that part of a response has arrived. It restarts the idle timers in ctx with their normal
// timeout, dropping the extra time that [Sent] allowed for network buffers to drain.
func Received(ctx context.Context) {
	for t := timerFromContext(ctx); t != nil; t = t.parent {
		t.adjustDeadline(func(time.Duration) time.Duration { return t.limit })
	}
}

// adjustDeadline replaces the timer's remaining time with the result of change. It does nothing if the timer
// has fired or is stopped.
func (t *Timer) adjustDeadline(change func(left time.Duration) time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer.Stop() {
		left := change(time.Until(t.deadline))
		t.deadline = time.Now().Add(left)
		t.timer.Reset(left)
	}
}
