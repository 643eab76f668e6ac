package consumer

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// A claim, a commit and a release each wait for the server's disk, bucket or broker, which can take 100 ms. So a worker
// avoids them in two ways. It keeps a partition that has caught up, and waits there by offset. And it commits all its
// partitions in one request.
//
// One mutex guards all of a worker. Whatever waits, such as a request or a call of the handler, does so without it, and then
// takes its result in through worker.update. Each update ends with worker.step, which starts what has become possible. While
// the worker holds a partition, it also steps at every tick, so a rule about time needs no timer of its own.

const (
	tickTime = 50 * time.Millisecond
	// stopTime is how long a stopped worker waits for the server after its last call has ended.
	stopTime = 10 * time.Second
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
	// inCall reports whether the handler is running.
	inCall() bool
}

// worker holds partitions under one name, and commits the progress in them.
type worker struct {
	*job
	name  string
	style style

	// After an error of its own, the worker ends only starting, so that the other calls can finish.
	starting     context.Context    // nothing new begins after it
	calling      context.Context    // that of the handler
	writing      context.Context    // that of commits, letters and releases, which ends stopTime later
	stop, hangUp context.CancelFunc // of starting and of writing

	mu        sync.Mutex
	changed   sync.Cond // wakes the goroutine in run
	callbacks []func()  // calls of the program's code that run makes, one at a time: Trimmed, Fenced and a serial handler
	helpers   int       // goroutines under way
	now       time.Time // of the current update
	ticking   bool      // a tick is to come
	leaving   bool      // stopTime has begun

	leases   map[int]*lease // by partition
	lastWork time.Time      // when a record last arrived or started
	claims

	commits   int           // requests under way
	writeTime time.Duration // of the last commit
	distant   bool          // the last two commits were slow

	// The run ends with the first of these that is set.
	handlerErr, commitErr, err error
}

func (j *job) newWorker(ctx context.Context, name string) *worker {
	w := &worker{job: j, name: name, calling: ctx, leases: map[int]*lease{}, claims: newClaims(j.From)}
	w.changed.L = &w.mu
	w.starting, w.stop = context.WithCancel(ctx)
	w.writing, w.hangUp = context.WithCancel(context.WithoutCancel(ctx))
	return w
}

// run works in a style until the worker has stopped and given everything back.
func (w *worker) run(s style) error {
	defer w.hangUp()
	defer w.stop()
	w.update(func() { w.style = s })
	context.AfterFunc(w.starting, w.tick)
	for callback := w.nextCallback(); callback != nil; callback = w.nextCallback() {
		callback()
	}
	return cmp.Or(w.handlerErr, w.commitErr, w.err)
}

// nextCallback waits for a callback. It returns nil when the worker has ended.
func (w *worker) nextCallback() (callback func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.callbacks) == 0 {
		if w.ended() {
			return nil
		}
		w.changed.Wait()
	}
	callback = w.callbacks[0]
	w.callbacks = slices.Delete(w.callbacks, 0, 1)
	return callback
}

func (w *worker) since(t time.Time) time.Duration { return w.now.Sub(t) }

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
	w.now = time.Now()
	change()
	w.step()
}

func (w *worker) tick() { w.update(func() {}) }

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
	for _, l := range w.leases {
		l.returning = l.returning || w.stopped()
	}
	w.style.advance()
	for _, l := range w.leases {
		// A mere renewal is not waited for: while the server is slow or down, one is always under way.
		if l.returning && l.calls == 0 && !l.dirty && !l.saving {
			w.end(l, nil)
		}
	}
	w.commitIfDue()
	w.claimIfWanted()
	w.releaseSpent()
	if w.stopped() && !w.style.inCall() && !w.leaving {
		w.leaving = true
		time.AfterFunc(stopTime, w.hangUp)
	}
	if len(w.leases) > 0 && !w.ticking {
		w.ticking = true
		time.AfterFunc(tickTime, func() { w.update(func() { w.ticking = false }) })
	}
	if len(w.callbacks) > 0 || w.ended() {
		w.changed.Signal()
	}
}

// keeps reports whether the worker keeps an idle partition, which is its nth one. A server that gives no cursor could
// not say if the topic is replaced in the meantime.
func (w *worker) keeps(l *lease, n int) bool {
	return l.cursor != "" && n <= maxKept && w.since(w.lastWork) < keepTime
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
