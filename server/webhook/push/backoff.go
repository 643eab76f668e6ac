package push

import (
	"container/heap"
	"time"
)

const (
	initialBackoff = time.Second
	// initialOverloadBackoff replaces firstDelay after a 429 or 503 at concurrency 1. There the whole partition waits for the
	// retry, so a full second for each refusal would keep the push far below the rate that a rate limiter allows. The
	// delay still doubles, so a target that is down gets only three more requests.
	initialOverloadBackoff = initialBackoff / 8
)

// backoffDelay returns the wait after a number of failures in a row. The jitter, from 0 to 1, keeps records from retrying in step.
func backoffDelay(failures int, first, longest time.Duration, jitter float64) time.Duration {
	d := min(first<<min(failures-1, 20), longest)
	return time.Duration(float64(d) * (0.8 + 0.4*jitter))
}

// delayedRecord is a record that waits until a time.
type delayedRecord struct {
	until  time.Time
	offset int64
}

// retryHeap is a heap of a lane's delayed records, with the earliest first.
type retryHeap []delayedRecord

func (d *retryHeap) Len() int           { return len(*d) }
func (d *retryHeap) Less(i, j int) bool { return (*d)[i].until.Before((*d)[j].until) }
func (d *retryHeap) Swap(i, j int)      { (*d)[i], (*d)[j] = (*d)[j], (*d)[i] }
func (d *retryHeap) Push(x any)         { *d = append(*d, x.(delayedRecord)) } //nolint:forcetypeassert,errcheck // only wakeAt pushes

func (d *retryHeap) Pop() any {
	last := (*d)[len(*d)-1]
	*d = (*d)[:len(*d)-1]
	return last
}

// scheduleRetry ends the delay of a record at a time. The caller holds Worker.mu, and then calls refresh.
func (pp *partitionPusher) scheduleRetry(offset int64, until time.Time) {
	heap.Push(&pp.retries, delayedRecord{until, offset})
}

// wakeDueRetries ends the delays that are over, and sets the alarm for the next. The caller holds Worker.mu.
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

// wakeAllRetries ends all delays. The caller holds Worker.mu.
func (pp *partitionPusher) wakeAllRetries() {
	for _, d := range pp.retries {
		pp.window.Wake(d.offset)
	}
	pp.retries = nil
}
