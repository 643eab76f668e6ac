package simulation

import (
	"context"
	"errors"
	"time"
)

var errRefused = errors.New("the handler refuses the record")

// reader is a consumer of the input topic, with everything that its handler has seen. The push's handler is its target.
type reader struct {
	readerSettings
	w    *world
	name string

	// world.mu guards these.
	rng       random
	histories map[*record]*history
}

// history is what has happened between one consumer and one record.
type history struct {
	// These are values of world.events, or 0 for never.
	firstCall, firstSuccess, lastSuccess int
	lastRewind                           int // a seek has moved the position from behind the record to before it

	failures int
	givenUp  bool // it has had a dead letter, which a rollback may have undone
	replays  int  // how often a seek has reopened the record when it was done
	maySkip  bool // the test has given the consumer a reason to skip it
}

func (w *world) addReader(name string, rng random) {
	r := &reader{
		readerSettings: chooseReaderSettings(rng, name),
		w:              w, name: name, rng: rng, histories: map[*record]*history{},
	}
	w.stepf("%s: %+v", name, r.readerSettings)
	w.readers = append(w.readers, r)
	for i := range r.Programs {
		w.programs = append(w.programs, newProgram(r, i))
	}
}

func (r *reader) deadLetterTopic() string { return r.name + "-letters" }

// history returns the consumer's history of a record. The caller holds world.mu.
func (r *reader) history(of *record) *history {
	if r.histories[of] == nil {
		r.histories[of] = &history{}
	}
	return r.histories[of]
}

// nextEvent returns a number above all earlier ones. The caller holds mu.
func (w *world) nextEvent() int {
	w.events++
	return w.events
}

// handle is one call of the consumer's handler.
func (r *reader) handle(ctx context.Context, rec *record) error {
	takes, err := r.beginCall(rec)
	r.w.callf("%s: call with %v takes %v: %v", r.name, rec, takes, err)
	if interrupted := sleep(ctx, takes); interrupted != nil {
		return interrupted
	}
	if err == nil {
		r.w.locked(func() {
			h := r.history(rec)
			if h.lastSuccess = r.w.nextEvent(); h.firstSuccess == 0 {
				h.firstSuccess = h.lastSuccess
			}
		})
	}

	return err
}

// beginCall notes a call, and decides how long it takes and how it ends.
func (r *reader) beginCall(rec *record) (takes time.Duration, err error) {
	w := r.w
	w.mu.Lock()
	defer w.mu.Unlock()
	h := r.history(rec)
	first := h.firstCall == 0
	if first {
		h.firstCall = w.nextEvent()
	}

	takes = r.rng.upTo(r.CallTime)
	switch {
	case rec.kind == slow && first:
		takes = w.slowCallTime()
	case rec.kind == flaky && r.Retries && first, rec.kind == poison && r.Letters:
		err = errRefused
	case rec.kind == stuck && r.Retries && w.stuckFor > 0:
		takes, err = w.stuckFor, errRefused
	}
	if err != nil || r == w.push && takes >= targetTimeout {
		h.failures++
	}

	return takes, err
}

func (w *world) slowCallTime() time.Duration { return w.Lease + time.Second }
