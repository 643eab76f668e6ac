package push

import (
	"time"
)

// sharesAgain is how soon a push asks again after other pushes have left it no place.
const sharesAgain = 100 * time.Millisecond

// starter is what stands in a worker's line: a lane or a resend. Its methods are called with Worker.mu.
type starter interface {
	// start takes a place if it can use one now, and reports whether it has.
	start(now time.Time, mayRetry bool) bool
	// staysInLine reports whether it still wants a place. If not, it has left the line.
	staysInLine(now time.Time) bool
}

// schedule gives the free places to those in the line, to each in turn. The caller holds mu.
func (w *Worker) schedule() {
	now := time.Now()
	for declined := 0; declined < len(w.line); {
		mayRetry, ok := w.admits(now)
		if !ok {
			return
		}
		s := w.line[0]
		w.line[0], w.line = nil, w.line[1:]
		started := s.start(now, mayRetry)
		stays := s.staysInLine(now)
		if stays {
			w.line = append(w.line, s)
		}
		if started {
			declined = 0
		} else if stays {
			declined++
		}
	}
}

// admits reports whether a request may start, and whether it may be a retry. If only time can change a refusal, it sets
// the alarm. The caller holds mu.
func (w *Worker) admits(now time.Time) (mayRetry, ok bool) {
	first, retry := w.limit.hasPlace()
	switch at := w.limit.notBefore(); {
	case !first:
	case now.Before(at):
		w.alarm.set(at)
	case !w.o.Client.shares.hasPlace(w.limit.taken):
		w.alarm.set(now.Add(sharesAgain))
	default:
		return retry, true
	}
	return false, false
}

// takenPlace is the right to have one request under way.
type takenPlace struct {
	partition int
	retry     bool
	takenAt   time.Time
}

// take takes a place that admits has allowed. The caller holds mu.
func (w *Worker) take(now time.Time, partition int, retry bool) takenPlace {
	w.limit.take(now, retry)
	w.o.Client.shares.places.Add(1)
	w.placesIn[partition]++
	return takenPlace{partition, retry, now}
}

// leave gives a place back. The caller holds mu, and then calls schedule.
func (w *Worker) leave(p takenPlace, sent bool) {
	w.limit.leave(p.retry, sent)
	w.o.Client.shares.places.Add(-1)
	w.placesIn[p.partition]--
}

// isFree reports whether another request may start in a partition. The caller holds mu.
func (w *Worker) isFree(partition int) bool { return !w.plan.inOrder || w.placesIn[partition] == 0 }

// alarm is a timer that calls ring with Worker.mu. Its methods are called with that lock too.
type alarm struct {
	timer *time.Timer
	at    time.Time // zero: it is not set
}

func (w *Worker) newAlarm(ring func()) *alarm {
	a := &alarm{}
	a.timer = time.AfterFunc(time.Hour, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		a.at = time.Time{}
		ring()
	})
	a.timer.Stop()
	return a
}

// set makes the alarm ring at a time, unless it rings earlier anyway.
func (a *alarm) set(at time.Time) {
	if a.at.IsZero() || at.Before(a.at) {
		a.at = at
		a.timer.Reset(time.Until(at))
	}
}
