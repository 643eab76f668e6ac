package producer

import (
	"context"
	"errors"
	"sync"
	"time"
)

const (
	// maxSilence is how long abandoned requests may have waited in total, without a response to any request, before
	// the idle connections are presumed dead.
	maxSilence = time.Second

	// minCloseInterval limits how often timeouts close the idle connections to a server that still answers other
	// requests. That server may be overloaded, and new handshakes would add to its load.
	minCloseInterval = 30 * time.Second
)

// A livenessTracker closes a client's idle connections when they are probably dead.
//
// After a failover, all pooled connections can be dead without having been closed. net/http discards only the one
// that a request has used, so each retry would wait on the next.
type livenessTracker struct {
	closeIdle func()

	mu           sync.Mutex
	silence      time.Duration // how long abandoned requests have waited since the last response
	countedUntil time.Time     // earlier waiting does not add to silence, so that concurrent requests count once
	closedAt     time.Time     // when the idle connections were last closed
	hasResponse  bool          // a response has arrived since closedAt
}

func (l *livenessTracker) noteResponse() {
	now := time.Now()

	l.mu.Lock()
	defer l.mu.Unlock()
	l.silence, l.countedUntil, l.hasResponse = 0, now, true
}

// noteFailure takes the context of a failed request. dueAt is the time from which a response could be expected, which
// for a long poll is the end of its wait.
func (l *livenessTracker) noteFailure(ctx context.Context, dueAt time.Time) {
	if ctx.Err() == nil {
		return
	}

	timedOut := errors.Is(context.Cause(ctx), CodeRequestTimeout)
	if l.noteAbandoned(dueAt, timedOut) {
		l.closeIdle()
	}
}

// noteAbandoned records a request that the request timeout or its caller has ended, and reports whether to close the
// idle connections.
func (l *livenessTracker) noteAbandoned(dueAt time.Time, timedOut bool) (shouldClose bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := time.Now()
	if waited := min(now.Sub(dueAt), now.Sub(l.countedUntil)); waited > 0 {
		l.silence += waited
		l.countedUntil = now
	}

	// Silence counts only after a response, because closing also cancels the dials of abandoned requests. A caller
	// whose deadline is shorter than a handshake depends on those.
	hasFallenSilent := l.hasResponse && l.silence >= maxSilence
	// A timeout counts even while other requests succeed, because only some of the connections may be dead.
	isNewTimeout := timedOut && now.Sub(l.closedAt) >= minCloseInterval
	if !hasFallenSilent && !isNewTimeout {
		return false
	}

	l.closedAt, l.hasResponse = now, false
	return true
}
