package push

import (
	"container/heap"
	"time"
)

const (
	initialBackoff = time.Second
	// initialOverloadBackoff is the first retry delay after a 429 or 503 when records are sent one at a time.
	// It is short because the whole partition waits for the retry, and a full second per rejection would keep
	// delivery far below the target's rate limit. After three doublings it reaches the normal initialBackoff.
	initialOverloadBackoff = initialBackoff / 8
)

// backoffDelay returns the exponential backoff after the given number of consecutive failures. jitter is a
// random number from 0 to 1, which varies the result by up to 20% so that records do not all retry at once.
func backoffDelay(failures int, first, longest time.Duration, jitter float64) time.Duration {
	d := min(first<<min(failures-1, 20), longest)
	return time.Duration(float64(d) * (0.8 + 0.4*jitter))
}

// scheduledRetry is the offset of a record in backoff, and the time at which it may be retried.
type scheduledRetry struct {
	until  time.Time
	offset int64
}

// retryHeap is a min-heap of a partition's records in backoff, ordered by retry time.
type retryHeap []scheduledRetry

func (d *retryHeap) Len() int           { return len(*d) }
func (d *retryHeap) Less(i, j int) bool { return (*d)[i].until.Before((*d)[j].until) }
func (d *retryHeap) Swap(i, j int)      { (*d)[i], (*d)[j] = (*d)[j], (*d)[i] }

func (d *retryHeap) Push(x any) {
	*d = append(*d, x.(scheduledRetry)) //nolint:errcheck // only scheduleRetry pushes, and it passes a scheduledRetry
}

func (d *retryHeap) Pop() any {
	last := (*d)[len(*d)-1]
	*d = (*d)[:len(*d)-1]
	return last
}

// scheduleRetry makes a delayed record ready to send again at the given time. The caller must hold Worker.mu,
// and call onStateChanged afterwards.
func (pp *partitionPusher) scheduleRetry(offset int64, until time.Time) {
	heap.Push(&pp.retries, scheduledRetry{until, offset})
}

// wakeDueRetries marks the records whose backoff has elapsed as ready to send, and sets the timer for the next
// one. The caller must hold Worker.mu.
func (pp *partitionPusher) wakeDueRetries(now time.Time) {
	for len(pp.retries) > 0 {
		first := pp.retries[0]
		if now.Before(first.until) {
			pp.wakeup.fireNoLaterThan(first.until)
			return
		}
		pp.window.Wake(first.offset)
		heap.Pop(&pp.retries)
	}
}

// retryAllNow ends the backoff of all the partition's records immediately. The caller must hold Worker.mu.
func (pp *partitionPusher) retryAllNow() {
	for _, d := range pp.retries {
		pp.window.Wake(d.offset)
	}
	pp.retries = nil
}
