package consumer

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// A claim, a commit and a release each wait for the server's disk, bucket or broker, which can take 100 ms. So a worker
// avoids them in two ways. It keeps a partition that has caught up, and waits there by offset. And it commits all its
// partitions in one request.
//
// One mutex guards all of a worker. Whatever waits, such as a request or a call of the handler, does so without it, and then
// takes its result in through worker.update. Each update ends with worker.step, which starts what has become possible.

const (
	// longPoll is how late an idle worker may notice that its topic was closed, which does not end a claim's wait.
	longPoll = 5 * time.Second
	// keepTime is how long after its last record a worker keeps idle partitions. It counts for the whole worker: if it
	// counted for each partition, light traffic in many partitions would need a claim for most records.
	keepTime = 5 * time.Second
	// maxKept limits the idle partitions of a worker, each of which has a read waiting.
	maxKept = 64
	// busyTime is how long a handler may keep other partitions waiting before the worker leaves them to other programs.
	busyTime = 250 * time.Millisecond
)

// errExited stands for the result of a handler that has called runtime.Goexit, as t.Fatal does.
var errExited = errors.New("consumer: the handler has ended its goroutine")

// style is how a worker calls the handler: [serial] or [pool]. Its methods are called with the worker's mutex held.
type style interface {
	// take begins the work on a new lease, and sets the lease's progress.
	take(l *lease, first *page)
	// advance starts calls and reads, and marks the leases that are to be returned.
	advance()
	// wantsClaim returns the most records of a claim that should begin now, or 0, and whether it should wait for them.
	wantsClaim() (limit int, waits bool)
}

// worker holds partitions under one name, and commits the progress in them.
type worker struct {
	*job
	name  string
	style style

	// After an error of its own, the worker ends only starting, so that the other calls can finish.
	starting context.Context // nothing new begins after it
	calling  context.Context // that of the handler
	stop     context.CancelFunc

	mu      sync.Mutex
	changed sync.Cond // wakes the goroutine in await
	notices []func()  // calls of Trimmed and Fenced, which await makes
	helpers int       // goroutines under way
	now     time.Time // of the current step
	wake    time.Time // of the next step, if nothing happens before
	alarm   *time.Timer
	alarmAt time.Time

	leases   map[int]*lease // by partition
	lastWork time.Time      // when a record last arrived or started
	claims
	commits

	// The run ends with the first of these that is set.
	handlerErr, commitErr, err error
}

func (j *job) newWorker(ctx context.Context, name string) *worker {
	w := &worker{job: j, name: name, calling: ctx, leases: map[int]*lease{}, claims: newClaims(j.From)}
	w.changed.L = &w.mu
	w.starting, w.stop = context.WithCancel(ctx)
	return w
}

// run works in a style until the worker has stopped and given everything back. It calls body with the mutex held.
func (w *worker) run(s style, body func()) error {
	defer w.stop()
	w.style = s
	tick := func() { w.update(func() {}) }
	w.mu.Lock()
	defer w.mu.Unlock()
	w.alarm = time.AfterFunc(time.Hour, tick)
	defer w.alarm.Stop()
	context.AfterFunc(w.starting, tick)
	w.step()
	body()
	w.await(func() bool { return false })
	return cmp.Or(w.handlerErr, w.commitErr, w.err)
}

// await passes on notices until ready returns true, or the worker has ended. It reports whether it was ready.
func (w *worker) await(ready func() bool) bool {
	for {
		switch {
		case len(w.notices) > 0:
			notice := w.notices[0]
			w.notices = w.notices[1:]
			w.unlocked(notice)
		case ready():
			return true
		case w.ended():
			return false
		default:
			w.changed.Wait()
		}
	}
}

func (w *worker) unlocked(f func()) {
	w.mu.Unlock()
	defer w.mu.Lock()
	f()
}

func (w *worker) stopped() bool { return w.starting.Err() != nil }

func (w *worker) ended() bool {
	return w.stopped() && w.helpers == 0 && len(w.leases) == 0 && len(w.spent) == 0
}

// fail stops the worker, and notes the error in one of its three places unless that has one.
func (w *worker) fail(place *error, err error) {
	*place = cmp.Or(*place, err)
	w.stop()
}

// update makes a change with the mutex held, and then starts what has become possible.
func (w *worker) update(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
	w.step()
}

// spawn calls wait in a new goroutine, and makes the change that it returns.
func (w *worker) spawn(wait func() (change func())) {
	w.helpers++
	go func() {
		change := func() {}
		defer w.update(func() {
			w.helpers--
			change()
		})
		change = wait()
	}()
}

func (w *worker) step() {
	w.now, w.wake = time.Now(), time.Time{}
	for _, l := range w.leases {
		l.returning = l.returning || w.stopped()
	}
	w.style.advance()
	w.commitIfDue()
	for _, l := range w.leases {
		if l.returning && l.calls == 0 && !l.dirty && !l.committing {
			w.end(l, nil)
		}
	}
	w.claimIfWanted()
	w.releaseSpent()
	if !w.wake.IsZero() && (w.wake.Before(w.alarmAt) || !w.now.Before(w.alarmAt)) { // an alarm that is too early only causes a step
		w.alarmAt = w.wake
		w.alarm.Reset(w.wake.Sub(w.now))
	}
	if len(w.notices) > 0 || w.ended() {
		w.changed.Signal()
	}
}

// reached reports whether a time has come. If not, there will be a step at that time.
func (w *worker) reached(t time.Time) bool {
	if !w.now.Before(t) {
		return true
	}
	if w.wake.IsZero() || t.Before(w.wake) {
		w.wake = t
	}
	return false
}

// keeps reports whether the worker keeps an idle partition, which is its nth one. A server that gives no cursor could
// not say if the topic is replaced in the meantime.
func (w *worker) keeps(l *lease, n int) bool {
	return l.cursor != "" && n <= maxKept && !w.reached(w.lastWork.Add(keepTime))
}

// sleep waits for d, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// lost reports whether a commit was refused because the lease has ended.
func lost(err error) bool {
	return errors.Is(err, producer.CodeConsumerFenced) || errors.Is(err, producer.CodeOffsetBehind) ||
		errors.Is(err, producer.CodeUnknownConsumer)
}

// replaced reports whether a read or a commit was refused because the topic was deleted, created again or restored. The next
// claim then says where to go on, or what is wrong.
func replaced(err error) bool {
	return errors.Is(err, producer.CodePositionLost) || errors.Is(err, producer.CodeOffsetOutOfRange) ||
		errors.Is(err, producer.CodeUnknownTopic) || errors.Is(err, producer.CodeUnknownPartition)
}

// refused reports whether the server has answered with an error that no retry will cure.
func refused(err error) bool {
	e, ok := errors.AsType[*producer.Error](err)
	return ok && e.FromServer && !e.Retryable
}

func retryable(err error) bool {
	e, ok := errors.AsType[*producer.Error](err)
	return ok && e.Retryable
}
