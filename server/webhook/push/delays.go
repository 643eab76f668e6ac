package push

import (
	"container/heap"
	"time"
)

const (
	firstDelay = time.Second
	// firstBusyDelay replaces firstDelay after a 429 or 503 at concurrency 1. There the whole partition waits for the
	// retry, so a full second for each refusal would keep the push far below the rate that a rate limiter allows. The
	// delay still doubles, so a target that is down gets only three more requests.
	firstBusyDelay = firstDelay / 8
)

// delay returns the wait after a number of failures in a row. The jitter, from 0 to 1, keeps records from retrying in step.
func delay(failures int, first, longest time.Duration, jitter float64) time.Duration {
	d := min(first<<min(failures-1, 20), longest)
	return time.Duration(float64(d) * (0.8 + 0.4*jitter))
}

// delayed is a record that waits until a time.
type delayed struct {
	until  time.Time
	offset int64
}

// delays is a heap of a lane's delayed records, with the earliest first.
type delays []delayed

func (d *delays) Len() int           { return len(*d) }
func (d *delays) Less(i, j int) bool { return (*d)[i].until.Before((*d)[j].until) }
func (d *delays) Swap(i, j int)      { (*d)[i], (*d)[j] = (*d)[j], (*d)[i] }
func (d *delays) Push(x any)         { *d = append(*d, x.(delayed)) } //nolint:forcetypeassert,errcheck // only wakeAt pushes

func (d *delays) Pop() any {
	last := (*d)[len(*d)-1]
	*d = (*d)[:len(*d)-1]
	return last
}

// wakeAt ends the delay of a record at a time. The caller holds Worker.mu, and then calls refresh.
func (l *lane) wakeAt(offset int64, until time.Time) { heap.Push(&l.delays, delayed{until, offset}) }

// wakeDue ends the delays that are over, and sets the alarm for the next. The caller holds Worker.mu.
func (l *lane) wakeDue(now time.Time) {
	for len(l.delays) > 0 {
		first := l.delays[0]
		if now.Before(first.until) {
			l.alarm.set(first.until)
			return
		}
		l.window.Wake(first.offset)
		heap.Pop(&l.delays)
	}
}

// wakeAll ends all delays. The caller holds Worker.mu.
func (l *lane) wakeAll() {
	for _, d := range l.delays {
		l.window.Wake(d.offset)
	}
	l.delays = nil
}
