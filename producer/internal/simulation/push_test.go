package simulation

import (
	"io"
	"net/http"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// targetTimeout is how long the push waits for a response.
const targetTimeout = 10 * time.Second

func (w *world) createPush() {
	q := openapi.PushRequest{
		URL: targetURL, Concurrency: &w.push.Concurrency,
		TimeoutMs: new(targetTimeout.Milliseconds()), MaxDelayMs: new(int64(10_000)),
	}
	if w.push.Letters {
		q.DeadLetterTopic, q.MaxAttempts = w.push.deadLetterTopic(), &w.push.MaxAttempts
	}
	_, err := w.operator.PutPush(w.ctx, inputTopic, pushName, q)
	w.must(err)
}

// receive is the push's target.
func (w *world) receive(response http.ResponseWriter, r *http.Request) {
	value, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	switch rec := w.recordOf(value); {
	case w.push.handle(r.Context(), rec) == nil:
	case rec.kind == flaky && rec.id%2 == 0:
		// This status slows the push down, and does not count towards a dead letter.
		response.WriteHeader(http.StatusServiceUnavailable)
	default:
		response.WriteHeader(http.StatusUnprocessableEntity)
	}
}

// updatePush changes one of the push's settings, or pauses it for a moment.
func (w *world) updatePush(rng random) {
	update := func(q openapi.UpdatePushRequest, cleared ...string) {
		_, err := w.operator.UpdatePush(w.ctx, inputTopic, pushName, q, cleared...)
		w.must(err)
	}

	switch rng.IntN(4) {
	case 0:
		concurrency := pick(rng, 1, 2, 16)
		w.stepf("push: the concurrency becomes %d", concurrency)
		update(openapi.UpdatePushRequest{Concurrency: &concurrency})
	case 1:
		rate := pick(rng, 0.0, 5, 50)
		w.stepf("push: the rate becomes %v", rate)
		update(openapi.UpdatePushRequest{Rate: &rate})
	case 2:
		pause := rng.upTo(3 * time.Second)
		w.stepf("push: paused for %v", pause)
		update(openapi.UpdatePushRequest{Paused: new(true)})
		time.Sleep(pause)
		update(openapi.UpdatePushRequest{Paused: new(false)})
	case 3:
		w.stepf("push: a filter excludes noise")
		update(openapi.UpdatePushRequest{Filter: map[string]*[]string{"header:wanted": {"true"}}})
		w.sendBurst(rng)
		time.Sleep(rng.upTo(5 * time.Second))
		w.stepf("push: the filter is removed")
		update(openapi.UpdatePushRequest{}, "filter")
		w.allowSkippingNoise()
	}
}

// allowSkippingNoise lets the push skip the noise that is stored by now.
func (w *world) allowSkippingNoise() {
	w.readLog()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, partition := range w.log {
		for _, rec := range partition {
			if rec.kind == noise {
				w.push.history(rec).maySkip = true
			}
		}
	}
}
