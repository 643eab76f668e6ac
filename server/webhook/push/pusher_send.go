package push

import (
	"context"
	"time"

	"github.com/oncelog/oncelog/store/fair"
)

const (
	// turnTime is how long a turn may keep starting requests before it lets others have its place.
	turnTime = 250 * time.Millisecond
	// brakeTime is the time between two requests of a lane whose window is braked.
	brakeTime = time.Second
)

// task is a record that has a place.
type task struct {
	takenPlace
	stint  *stint
	offset int64
}

// isBraked reports whether the lane starts only one request a second. The caller holds Worker.mu.
func (l *lane) isBraked() bool { return !l.inOrder && l.window.Braked() }

// wantsPlace reports whether the lane has a record that could start. Whatever makes it return false calls refresh when
// it ends. The caller holds Worker.mu.
func (l *lane) wantsPlace(now time.Time) bool {
	switch brakeEnds := l.lastStart.Add(brakeTime); {
	case !l.isLive(), !l.window.Ready(), len(l.due) >= maxDue:
	case l.doubtful():
		signal(l.moved)
	case l.isBraked() && now.Before(brakeEnds):
		l.alarm.set(brakeEnds)
	default:
		return true
	}
	return false
}

func (l *lane) staysInLine(now time.Time) bool {
	l.inLine = l.wantsPlace(now)
	return l.inLine
}

func (l *lane) start(now time.Time, mayRetry bool) bool {
	t, ok := l.next(now, mayRetry)
	if ok {
		l.turns++
		l.running.Go(func() { l.turn(t) })
	}
	return ok
}

// next takes a record from the window, and a place for it. The caller holds Worker.mu.
func (l *lane) next(now time.Time, mayRetry bool) (_ task, ok bool) {
	for l.wantsPlace(now) && l.w.isFree(l.Partition) {
		offset, retry, ok := l.window.Take(mayRetry)
		if !ok {
			break
		}
		gone := offset < l.earliest // it is found out only now, because a record that is under way may yet be accepted
		if gone {
			l.trimmed++
			l.finish(offset, false)
			l.fill()
		}
		if l.need() != needsNothing {
			signal(l.hungry)
		}
		if !gone {
			l.lastStart = now
			return task{l.w.take(now, l.Partition, retry), l.stint, offset}, true
		}
	}
	return task{}, false
}

// turn sends one record after another. If each request went back to the end of the worker's line, a push with many
// partitions would have to read a page for each record.
func (l *lane) turn(t task) {
	began := time.Now()
	pass, err := l.w.enterGate(t.stint.live)
	defer pass.Leave()
	if err != nil {
		l.postpone(t.offset, began)
		l.endTask(t, false, false)
		return
	}
	for more := true; more; {
		sent := l.attempt(t)
		t, more = l.endTask(t, sent, time.Since(began) < turnTime)
	}
}

// enterGate waits for a place among the requests of all pushes.
func (w *Worker) enterGate(ctx context.Context) (fair.Pass, error) {
	if w.o.Gate == nil {
		return fair.Pass{}, nil
	}
	return w.o.Gate.Enter(ctx, w.o.TopicID+"/"+w.o.Consumer, 1)
}

// endTask gives a task's place back. If the turn may go on, it returns the next task.
func (l *lane) endTask(t task, sent, goOn bool) (next task, ok bool) {
	w := l.w
	w.mu.Lock()
	defer w.mu.Unlock()
	w.leave(t.takenPlace, sent)
	if !sent && l.lastStart.Equal(t.takenAt) {
		l.lastStart = time.Time{} // the brake limits only requests
	}
	l.refresh()
	if now := time.Now(); goOn && l.inLine {
		if mayRetry, admitted := w.admits(now); admitted {
			next, ok = l.next(now, mayRetry)
		}
	}
	w.schedule()
	if !ok {
		l.turns--
	}
	if l.turns == 0 {
		l.pages.clear()
	}
	return next, ok
}

// attempt reads a task's record and sends it, unless it is gone or has to wait. It reports whether it has sent a request.
func (l *lane) attempt(t task) (sent bool) {
	r, release := l.content(t)
	if r == nil {
		return false
	}
	request, ok := l.beginRequest(t)
	if !ok {
		release()
		return false
	}
	w := l.w
	a := w.o.Client.post(w.sending, t.stint.target, &w.o.Name, r, w.o.id(r))
	a.request = request
	if becomesLetter := l.endRequest(t, r, &a, release); !becomesLetter {
		release()
		w.tell(&a)
	}
	return true
}

// content returns a task's record, which must be released. If there is none to send, it tells the window why, and
// returns nil.
func (l *lane) content(t task) (_ *Record, release func()) {
	s := t.stint
	p, err := l.pages.at(s.live, s.target, t.offset, l.inOrder)
	if err != nil {
		if earliest, isTrimmed := trimmedUpTo(err); isTrimmed {
			l.w.mu.Lock()
			l.earliest = max(l.earliest, earliest)
			l.w.mu.Unlock()
		} else {
			l.readFailed(s, err)
		}
		l.postpone(t.offset, time.Now())
		return nil, nil
	}
	switch r := p.find(t.offset); {
	case p.end <= t.offset: // a broker that lags behind does not show that the record is erased
		l.postpone(t.offset, time.Now().Add(afterError))
	case r == nil, !s.target.filter.matches(r): // erased, or the filter has changed
		l.w.mu.Lock()
		l.finish(t.offset, false)
		l.w.mu.Unlock()
	default:
		return p.lend(r)
	}
	p.release()
	return nil, nil
}

// postpone delays a record for which no request was sent.
func (l *lane) postpone(offset int64, until time.Time) {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	l.window.Postpone(offset)
	l.wakeAt(offset, until)
}

// beginRequest counts a task's request as under way, and returns its number. If the request may not be sent after all,
// it postpones the record.
func (l *lane) beginRequest(t task) (request int64, ok bool) {
	w := l.w
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	until := now
	if f := w.failureAt(l.Partition, t.offset); f != nil { // it may have failed under an earlier lease
		until = later(now, w.timeOf(f.retryAt))
	}
	if !until.After(now) && t.stint == l.stint && l.isLive() && !l.doubtful() {
		request, ok = w.limit.send(now, t.takenAt)
	}
	if ok {
		l.underWay++
	} else {
		l.window.Postpone(t.offset)
		l.wakeAt(t.offset, until)
	}
	return request, ok
}

// endRequest finishes a record after an attempt, or delays it, or makes its dead letter due. The letter then has to
// release the record and to tell of the attempt.
func (l *lane) endRequest(t task, r *Record, a *Attempt, release func()) (becomesLetter bool) {
	w, target := l.w, t.stint.target
	w.mu.Lock()
	defer w.mu.Unlock()
	l.underWay--
	if a.Status == 0 && w.sending.Err() != nil { // cut off by a stop, which says nothing about the record or the target
		l.window.Postpone(t.offset)
		a.RetryAt = time.Now()
		return false
	}
	w.learn(a, w.failureAt(l.Partition, t.offset), t.retry)
	if a.Delivered() {
		l.finish(t.offset, true)
		return false
	}

	l.window.Fail(t.offset)
	f := w.addFailure(t.stint.plan, r, a)
	_, logSkips := w.o.Log.(skippingLog)
	switch {
	case !l.givesUp(target, f, a):
		l.wakeAt(t.offset, a.RetryAt)
	case target.Skip && !(logSkips && l.inOrder):
		l.giveUp(a)
	default:
		l.due = append(l.due, &letter{topic: target.DeadLetterTopic, record: r, release: release, last: *a})
		signal(l.lettersDue)
		return true
	}
	return false
}
