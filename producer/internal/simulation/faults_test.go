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

// A fault strikes at one of these places, or at the calls of the consumer with that name.
const (
	atProducer  = "producer"
	atImporter  = "importer"
	atNetwork   = "network" // the requests of the producer, the importer, all workers and all read loops
	atReadLoops = "read loops"
	atDisk      = "disk"    // all writes to the engine
	atLetters   = "letters" // the writes of the push that have dead letters
)

type faultKind string

const (
	lateRequests faultKind = "late requests" // each is carried out, even if its caller has given up by then
	lateAnswers  faultKind = "late answers"
	slowWrites   faultKind = "slow writes" // each takes the whole delay
	stall        faultKind = "a stall"     // writes wait until the fault ends, and are then carried out
	lostRequests faultKind = "lost requests"
	lostAnswers  faultKind = "lost answers"
	thinLine     faultKind = "a thin line"
)

// symptom is how a caller learns that its request or the answer is lost.
type symptom string

const (
	reset      symptom = "a reset"
	badGateway symptom = "a proxy's 502"
	silence    symptom = "silence"
	refused    symptom = "a refused connection" // It proves that the request was not sent, so it never goes with lostAnswers.
)

// fault is something that happens to the calls at one place for a while.
type fault struct {
	kind    faultKind
	place   string
	percent int           // of the calls, if they are late or lost
	delay   time.Duration // the longest
	symptom symptom
	rate    int // of a thin line, in bytes a second
	until   time.Time
	onWrite func() // If set, it is called for each write that passes the place while the fault lasts.
}

func (f fault) String() string {
	text := fmt.Sprintf("%s: %s", f.place, f.kind)
	switch f.kind {
	case lateRequests, lateAnswers:
		return fmt.Sprintf("%s (%d%%, by up to %v)", text, f.percent, f.delay)
	case lostRequests, lostAnswers:
		return fmt.Sprintf("%s (%d%%, with %s)", text, f.percent, f.symptom)
	case slowWrites:
		return fmt.Sprintf("%s (%v)", text, f.delay)
	case thinLine:
		return fmt.Sprintf("%s (%d bytes a second)", text, f.rate)
	}
	return text
}

// fate is what the faults do to one call. The zero value does nothing.
type fate struct {
	before, after           time.Duration // the call is carried out in between
	requestLost, answerLost symptom
	rate                    int
}

// faults decides the fate of each call.
type faults struct {
	mu          sync.Mutex
	dice        dice
	active      []*fault
	lastArrival time.Time // of all late requests and answers
}

func newFaults(d dice) *faults { return &faults{dice: d} }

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

// end ends all faults, and waits for the requests and answers that they have delayed.
func (fs *faults) end() {
	fs.mu.Lock()
	fs.active = nil
	left := time.Until(fs.lastArrival)
	fs.mu.Unlock()
	time.Sleep(left)
}

// decide returns the fate of a call that passes some places.
func (fs *faults) decide(writes bool, places ...string) (out fate) {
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

		switch hit := fs.dice.percent(f.percent); {
		case f.kind == lateRequests && hit:
			out.before = fs.dice.upTo(f.delay)
		case f.kind == lateAnswers && hit:
			out.after = fs.dice.upTo(f.delay)
		case f.kind == lostRequests && hit:
			out.requestLost = f.symptom
		case f.kind == lostAnswers && hit:
			out.answerLost = f.symptom
		case f.kind == slowWrites && writes:
			out.before = fs.dice.upTo(f.delay)
			out.after = f.delay - out.before
		case f.kind == stall && writes:
			out.before = f.until.Sub(now)
		case f.kind == thinLine:
			out.rate = f.rate
		}
	}

	if arrival := now.Add(out.before + out.after); arrival.After(fs.lastArrival) {
		fs.lastArrival = arrival
	}
	return out
}

// lossError is the error of a call whose request or answer is lost.
type lossError struct{ symptom symptom }

func (e lossError) Error() string { return "lost, with " + string(e.symptom) }

// lose returns when the caller notices a loss. Even silence ends at last, as a connection does with TCP's keep-alive.
func lose(ctx context.Context, s symptom) error {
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

// suffer makes a call with a fate. If the caller gives up while its request is delayed, the call is made all the same.
func suffer[T any](ctx context.Context, w *world, f fate, call func(context.Context) (T, error)) (none T, _ error) {
	if f.requestLost != "" {
		return none, lose(ctx, f.requestLost)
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

	answer, err := call(ctx)
	if err := sleep(ctx, f.after); err != nil {
		return none, err
	}
	if f.answerLost != "" {
		return none, lose(ctx, f.answerLost)
	}
	return answer, err
}
