package simulation

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"
)

// A fault is injected at one of these places, or into the calls of the consumer with the place's name.
const (
	atProducer    = "producer"
	atImporter    = "importer"
	atNetwork     = "network" // the requests of the producer, the importer, all workers and all read loops
	atReadLoops   = "read loops"
	atDisk        = "disk"    // all writes to the engine
	atDeadLetters = "letters" // the writes of the push that have dead letters
)

type faultKind string

const (
	lateRequests  faultKind = "late requests" // each is carried out, even if its caller has given up by then
	lateResponses faultKind = "late responses"
	slowWrites    faultKind = "slow writes" // each takes the whole delay
	stall         faultKind = "a stall"     // writes wait until the fault ends, and are then carried out
	lostRequests  faultKind = "lost requests"
	lostResponses faultKind = "lost responses"
	slowLink      faultKind = "a slow link"
)

// symptom is how a caller learns that its request or the response is lost.
type symptom string

const (
	reset      symptom = "a reset"
	badGateway symptom = "a proxy's 502"
	silence    symptom = "silence"
	// refused proves that the request was not sent, so it never goes with lostResponses.
	refused symptom = "a refused connection"
)

// fault is something that happens to the calls at one place for a while.
type fault struct {
	kind    faultKind
	place   string
	percent int           // of the calls, if they are late or lost
	delay   time.Duration // the maximum
	symptom symptom
	rate    int // of a slow link, in bytes a second
	until   time.Time
	onWrite func() // If set, it is called for each write that passes the place while the fault lasts.
}

func (f fault) String() string {
	text := fmt.Sprintf("%s: %s", f.place, f.kind)
	switch f.kind {
	case lateRequests, lateResponses:
		return fmt.Sprintf("%s (%d%%, by up to %v)", text, f.percent, f.delay)
	case lostRequests, lostResponses:
		return fmt.Sprintf("%s (%d%%, with %s)", text, f.percent, f.symptom)
	case slowWrites:
		return fmt.Sprintf("%s (%v)", text, f.delay)
	case slowLink:
		return fmt.Sprintf("%s (%d bytes a second)", text, f.rate)
	}
	return text
}

// faultEffect is what the active faults do to one call. The zero value does nothing.
type faultEffect struct {
	before, after             time.Duration // the call is carried out in between
	requestLost, responseLost symptom
	rate                      int
}

// faults holds the active faults, and decides their effect on each call.
type faults struct {
	mu          sync.Mutex
	rng         random
	active      []*fault
	lastArrival time.Time // of all late requests and responses
}

func newFaults(rng random) *faults { return &faults{rng: rng} }

// inject begins a fault. The returned function ends it early.
func (w *world) inject(f fault, lasts time.Duration) (end func()) {
	w.stepf("%v for %v", f, lasts)
	f.until = time.Now().Add(lasts)
	w.faults.mu.Lock()
	defer w.faults.mu.Unlock()
	w.faults.active = append(w.faults.active, &f)
	return func() {
		w.stepf("%s: end of %s", f.place, f.kind)
		w.faults.mu.Lock()
		defer w.faults.mu.Unlock()
		f.until = time.Now()
	}
}

// end ends all faults, and waits for the requests and responses that they have delayed.
func (fs *faults) end() {
	fs.mu.Lock()
	fs.active = nil
	left := time.Until(fs.lastArrival)
	fs.mu.Unlock()
	time.Sleep(left)
}

// decide returns the effect of the active faults on a call that passes the given places.
func (fs *faults) decide(writes bool, places ...string) (out faultEffect) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	now := time.Now()
	for _, f := range fs.active {
		if !now.Before(f.until) || !slices.Contains(places, f.place) {
			continue
		}
		if writes && f.onWrite != nil {
			f.onWrite()
		}

		switch hit := fs.rng.percent(f.percent); {
		case f.kind == lateRequests && hit:
			out.before = fs.rng.upTo(f.delay)
		case f.kind == lateResponses && hit:
			out.after = fs.rng.upTo(f.delay)
		case f.kind == lostRequests && hit:
			out.requestLost = f.symptom
		case f.kind == lostResponses && hit:
			out.responseLost = f.symptom
		case f.kind == slowWrites && writes:
			out.before = fs.rng.upTo(f.delay)
			out.after = f.delay - out.before
		case f.kind == stall && writes:
			out.before = f.until.Sub(now)
		case f.kind == slowLink:
			out.rate = f.rate
		}
	}

	if arrival := now.Add(out.before + out.after); arrival.After(fs.lastArrival) {
		fs.lastArrival = arrival
	}
	return out
}

// lossError is the error of a call whose request or response is lost.
type lossError struct{ symptom symptom }

func (e lossError) Error() string { return "lost, with " + string(e.symptom) }

// awaitLossError returns an error once the caller would notice a loss. Even silence ends eventually, as a connection
// does with TCP's keep-alive.
func awaitLossError(ctx context.Context, s symptom) error {
	if s == refused {
		return &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	if s == silence {
		if err := sleep(ctx, 40*time.Second); err != nil {
			return err
		}
	}
	return lossError{s}
}

// callWithFaults makes a call, with the delays and losses of f. If the caller gives up while its request is delayed,
// the call is still made.
func callWithFaults[T any](
	ctx context.Context, w *world, f faultEffect, call func(context.Context) (T, error),
) (none T, _ error) {
	if f.requestLost != "" {
		return none, awaitLossError(ctx, f.requestLost)
	}
	arrival := time.Now().Add(f.before)
	if err := sleep(ctx, f.before); err != nil {
		go func() {
			if sleep(w.ctx, time.Until(arrival)) == nil {
				_, _ = call(context.WithoutCancel(ctx))
			}
		}()
		return none, err
	}

	response, err := call(ctx)
	if err := sleep(ctx, f.after); err != nil {
		return none, err
	}
	if f.responseLost != "" {
		return none, awaitLossError(ctx, f.responseLost)
	}
	return response, err
}
