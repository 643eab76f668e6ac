package push

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store/fair"
	"github.com/oncelog/oncelog/store/offsets"
)

// LeaseTime is how long a worker claims a partition for.
const LeaseTime = 30 * time.Second

const (
	claimWait   = time.Minute      // before a worker looks at the positions again
	pausedLook  = 5 * time.Second  // the same while it is paused
	keepAlive   = time.Hour        // between the claims of a paused worker, without which Kafka forgets the consumer
	callTimeout = trustFor         // of calls to the log that do not wait for records; a commit is of use until then
	afterError  = time.Second      // before such a call is tried again
	closeTime   = 10 * time.Second // for all calls of a closed worker together, after its grace
)

// Options configure a [Worker].
type Options struct {
	Name
	Log    Log
	Client *Client
	// Gate limits the requests under way of all workers that share it; nil: only the target's concurrency does.
	Gate *fair.Gate
	// Member is the name under which the worker claims. Each lease adds a hyphen and a number to it.
	Member string
	// Serial makes the worker send one record at a time, in all partitions together.
	Serial bool
	// Evict says whose leases the worker ends when it starts. Nil: they run out.
	Evict func(holder string) bool
	// OnAttempt is told each attempt. OnError is told each failure of the log, and nil when it works again.
	OnAttempt func(*Attempt)
	OnError   func(error)
	// OnTrimmed is told how many records were deleted before they were sent.
	OnTrimmed func(partition int, records int64)
}

// Worker sends the records of one consumer. Its methods are safe for concurrent use.
type Worker struct {
	o       Options
	sending context.Context //nolint:containedctx // outlives calls: it ends the requests under way
	abort   context.CancelFunc
	calling context.Context //nolint:containedctx // the same for the calls to the log
	hangUp  context.CancelFunc
	done    chan struct{} // closed when the worker and all its lanes have ended
	running sync.WaitGroup
	started time.Time

	mu       sync.Mutex
	plan     *plan
	closed   bool
	members  map[string]*lane // that have a lease
	lanes    map[int]*lane    // the newest of each partition
	failures map[int]*failures
	trimmed  map[int]int64 // the offset up to which OnTrimmed has been told
	failing  bool          // the last call to the log
	memory   int64         // of all its lanes

	lastGain   time.Time     // when a claim last brought a partition
	commitTook time.Duration // the last one

	limit    limit
	line     []starter
	placesIn map[int]int // by partition
	alarm    *alarm      // for when the limit allows the next start
	history  history
	// gaveUpOnClosed is set from giving a record up for a closed connection until the next HTTP answer or plan. A
	// proxy without its backend closes the connection for every record, and they would all become dead letters.
	gaveUpOnClosed bool
}

// Start starts a worker; see [Worker.Set] for the target. Call [Worker.Close] to end it.
func Start(o Options, t *Target) *Worker {
	w := &Worker{
		o: o, done: make(chan struct{}), started: time.Now(), members: map[string]*lane{}, lanes: map[int]*lane{},
		failures: map[int]*failures{}, trimmed: map[int]int64{}, placesIn: map[int]int{},
		limit: limit{most: 1, tenths: 10},
	}
	w.sending, w.abort = context.WithCancel(context.Background())
	w.calling, w.hangUp = context.WithCancel(context.Background())
	w.alarm, w.history.since = w.newAlarm(w.schedule), w.started
	w.replace(t)
	go w.run()
	return w
}

// Set makes the worker send to a target from now on, over new connections and at its full concurrency. It also ends the
// brake and all waits for retries. Nil pauses the worker: requests under way finish, and then it commits and gives its
// leases back.
func (w *Worker) Set(t *Target) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		w.replace(t)
	}
}

func (w *Worker) replace(t *Target) {
	if w.plan != nil {
		w.plan.end()
	}
	w.plan, w.gaveUpOnClosed = newPlan(&w.o, t), false
	if t != nil {
		w.limit.set(w.plan)
		w.history = history{since: time.Now(), newestThen: w.limit.newest}
		w.o.Client.Close()
	}
	now := w.instantOf(time.Now())
	for _, failed := range w.failures {
		for _, f := range failed.byOffset {
			f.retryAt = now
		}
	}
}

func (w *Worker) current() (p *plan, closed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.plan, w.closed
}

// Close pauses the worker for good, and aborts the requests that are still under way after grace. The channel is
// closed when the worker has committed and given its leases back, or has tried to for ten more seconds.
func (w *Worker) Close(grace time.Duration) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		w.closed = true
		w.replace(nil)
		w.plan.end()
		time.AfterFunc(grace, w.abort)
		time.AfterFunc(grace+closeTime, w.hangUp)
	}
	return w.done
}

// Settle waits until the leases that the worker has now are given back, or until ctx ends.
func (w *Worker) Settle(ctx context.Context) {
	w.mu.Lock()
	var lanes []*lane
	for _, l := range w.members {
		lanes = append(lanes, l)
	}
	w.mu.Unlock()
	for _, l := range lanes {
		select {
		case <-l.ended:
		case <-ctx.Done():
		}
	}
}

func (w *Worker) run() {
	defer close(w.done)
	defer w.running.Wait()
	for p, closed := w.current(); !closed; p, closed = w.current() {
		if p.target == nil {
			w.rest(p.ctx)
		} else {
			w.claim(p.ctx)
		}
	}
}

// rest is what a paused worker does: it watches the positions, and keeps the consumer alive.
func (w *Worker) rest(ctx context.Context) {
	var claimed time.Time
	for ctx.Err() == nil {
		err := w.look(ctx)
		if err == nil && time.Since(claimed) > keepAlive {
			if err = w.release(w.o.Member); err == nil { //nolint:contextcheck // it must also work after ctx has ended
				claimed = time.Now()
			}
		}
		if err == nil {
			w.report(nil)
		}
		sleep(ctx, pausedLook)
	}
}

// claim starts a lane for each partition that has records, until ctx ends.
func (w *Worker) claim(ctx context.Context) {
	for ctx.Err() == nil {
		err := w.look(ctx)
		for leased := true; err == nil && leased && ctx.Err() == nil; {
			leased, err = w.claimOne(ctx)
		}
		if err != nil {
			sleep(ctx, afterError)
		}
	}
}

func (w *Worker) claimOne(ctx context.Context) (leased bool, err error) {
	member := w.freeMember()
	waiting, cancel := context.WithTimeout(ctx, claimWait)
	defer cancel()
	leases, err := w.o.Log.Claim(waiting, member)
	if len(leases) == 0 && ctx.Err() != nil {
		if w.o.Serial { // a remote server may have granted a lease whose answer was not read
			_ = w.release(member) //nolint:contextcheck // it must also work after ctx has ended
		}
		return false, nil
	}
	if len(leases) == 0 { // with a lease, the first commit shows that all is well
		w.report(err)
		return false, err
	}
	w.running.Go(w.newLane(member, leases[0]).run)
	return true, nil
}

// freeMember returns a name that no lane has. A claim releases what its member holds, so each lease needs its own.
func (w *Worker) freeMember() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for n := 1; ; n++ {
		if name := w.o.Member + "-" + strconv.Itoa(n); w.members[name] == nil {
			return name
		}
	}
}

// look brings the worker up to date with the partitions for which it has no lane: it ends the leases that are in
// its way, notices deleted records, and forgets failures that the position has left behind.
func (w *Worker) look(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	own := w.snapshot()
	positions, err := w.o.Log.Positions(limited)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		w.report(err)
		return err
	}
	for partition, p := range positions {
		switch {
		case own[partition]:
		case p.Holder == "":
			w.tellTrimmed(partition, w.newlyTrimmed(partition, p.Next, p.Earliest, p.Done))
			first, _ := p.Done.Gap(max(p.Next, p.Earliest))
			w.forgetUnlessAt(partition, first)
		case w.o.Evict != nil && w.o.Evict(p.Holder):
			if err := w.release(p.Holder); err != nil { //nolint:contextcheck // it must also work after ctx has ended
				return err
			}
		default:
			first, _ := p.Done.Gap(p.Next)
			w.forgetUnlessAt(partition, first)
		}
	}
	return nil
}

// snapshot returns the partitions that have a lane. Only the caller starts lanes, so no more are added meanwhile.
func (w *Worker) snapshot() map[int]bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	own := map[int]bool{}
	for _, l := range w.members {
		own[l.Partition] = true
	}
	return own
}

// callContext returns the context for a call to the log that must go on after a pause or the end of a lease.
func (w *Worker) callContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(w.calling, callTimeout)
}

func (w *Worker) release(member string) error {
	ctx, cancel := w.callContext()
	defer cancel()
	err := w.o.Log.Release(ctx, member)
	if err != nil {
		w.report(err)
	}
	return err
}

// report passes on the result of a call to the log, unless it is one more success.
func (w *Worker) report(err error) {
	w.mu.Lock()
	news := err != nil || w.failing
	w.failing = err != nil
	w.mu.Unlock()
	if news {
		w.o.OnError(err)
	}
}

// newlyTrimmed returns how many of the offsets from next to earliest are not done, and have not been returned before.
func (w *Worker) newlyTrimmed(partition int, next, earliest int64, done offsets.Set) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	next = max(next, w.trimmed[partition])
	earliest, _ = done.Gap(earliest) // where a lease would begin
	lost := max(0, earliest-next-done.From(next).Below(earliest).Count())
	if lost > 0 {
		w.trimmed[partition] = earliest
	}
	return lost
}

func (w *Worker) tellTrimmed(partition int, records int64) {
	if records > 0 {
		w.o.OnTrimmed(partition, records)
	}
}

// sleep waits for d, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
