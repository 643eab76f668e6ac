package producer

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
)

// A requestLimiter limits the number of concurrent requests, and knows how close they are to the limit.
type requestLimiter struct {
	limit   int64
	permits *semaphore.Weighted
	demand  atomic.Int64 // requests that hold a permit or wait for one
}

func newRequestLimiter(limit int64) *requestLimiter {
	return &requestLimiter{limit: limit, permits: semaphore.NewWeighted(limit)}
}

// acquire waits for a permit. Unless it fails, release must follow.
func (l *requestLimiter) acquire(ctx context.Context) error {
	l.demand.Add(1)
	err := l.permits.Acquire(ctx, 1)
	if err != nil {
		l.demand.Add(-1)
	}
	return err
}

func (l *requestLimiter) release() {
	l.demand.Add(-1)
	l.permits.Release(1)
}

// isNearLimit reports whether less than a quarter of the permits are free.
func (l *requestLimiter) isNearLimit() bool { return l.limit-l.demand.Load() < max(l.limit/4, 1) }
