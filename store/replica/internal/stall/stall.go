// Package stall limits how long a request may go without progress, instead of how long it may take. A limit on the whole
// makes a slow link a dead one: each attempt runs out of time, and the next one starts over.
//
// A timer travels in a context, and whoever moves the request's bytes reports to it.
package stall

import (
	"context"
	"sync"
	"time"
)

// Bytes that have been sent may still be in the buffers of the network, where their progress cannot be seen. So each byte
// extends the limit by the time that it takes on a slow link, up to maxDrainTime.
const (
	slowBytesPerSecond = 256 << 10
	maxDrainTime       = 15 * time.Second
)

// Timer calls a function when there has been no progress for some time. It is safe for concurrent use.
type Timer struct {
	limit  time.Duration
	parent *Timer // also hears of the progress; may be nil

	mu       sync.Mutex
	timer    *time.Timer
	deadline time.Time
}

type timerKey struct{}

func timerFromContext(ctx context.Context) *Timer {
	t, _ := ctx.Value(timerKey{}).(*Timer)
	return t
}

// Watch starts a timer, and returns the context in which to report progress to it and to the timers that ctx has already.
func Watch(ctx context.Context, limit time.Duration, stalled func()) (context.Context, *Timer) {
	t := &Timer{limit: limit, parent: timerFromContext(ctx), timer: time.AfterFunc(limit, stalled), deadline: time.Now().Add(limit)}
	return context.WithValue(ctx, timerKey{}, t), t
}

// Limit returns a context that is canceled after some time without progress.
func Limit(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	ctx, t := Watch(ctx, limit, cancel)
	return ctx, func() {
		t.Stop()
		cancel()
	}
}

// Detach returns a context whose progress the timers of ctx do not hear of. Sending the same bytes again is no progress.
func Detach(ctx context.Context) context.Context {
	return context.WithValue(ctx, timerKey{}, (*Timer)(nil))
}

// Stop stops the timer until [Timer.Restart].
func (t *Timer) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer.Stop()
}

// Restart starts the timer again, with its whole limit.
func (t *Timer) Restart() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deadline = time.Now().Add(t.limit)
	t.timer.Reset(t.limit)
}

// Sent reports that the network has taken some bytes of a request.
func Sent(ctx context.Context, bytes int) {
	drainTime := time.Duration(bytes) * time.Second / slowBytesPerSecond
	for t := timerFromContext(ctx); t != nil; t = t.parent {
		t.adjustDeadline(func(left time.Duration) time.Duration { return min(max(left, t.limit)+drainTime, t.limit+maxDrainTime) })
	}
}

// Received reports that a part of an answer has arrived, and so that nothing is left in the buffers.
func Received(ctx context.Context) {
	for t := timerFromContext(ctx); t != nil; t = t.parent {
		t.adjustDeadline(func(time.Duration) time.Duration { return t.limit })
	}
}

// adjustDeadline changes the time that is left, unless the timer has fired or is stopped.
func (t *Timer) adjustDeadline(change func(left time.Duration) time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer.Stop() {
		left := change(time.Until(t.deadline))
		t.deadline = time.Now().Add(left)
		t.timer.Reset(left)
	}
}
