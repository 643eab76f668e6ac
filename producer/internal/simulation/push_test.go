package simulation

import (
	"io"
	"net/http"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// targetTimeout is how long the push waits for an answer.
const targetTimeout = 10 * time.Second

func (w *world) createPush() {
	q := openapi.PushRequest{
		URL: targetURL, Concurrency: &w.push.Concurrency,
		TimeoutMs: new(targetTimeout.Milliseconds()), MaxDelayMs: new(int64(10_000)),
	}
	if w.push.Letters {
		q.DeadLetterTopic, q.MaxAttempts = w.push.letterTopic(), &w.push.MaxAttempts
	}
	_, err := w.operator.PutPush(w.ctx, inputTopic, pushName, q)
	w.must(err)
}

// receive is the push's target.
func (w *world) receive(answer http.ResponseWriter, r *http.Request) {
	value, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	switch rec := w.recordOf(value); {
	case w.push.handle(r.Context(), rec) == nil:
	case rec.nature == flaky && rec.id%2 == 0:
		answer.WriteHeader(http.StatusServiceUnavailable) // which slows the push down, and does not count towards a letter
	default:
		answer.WriteHeader(http.StatusUnprocessableEntity)
	}
}

// updatePush changes one of the push's settings, or pauses it for a moment.
func (w *world) updatePush(d dice) {
	update := func(q openapi.UpdatePushRequest, cleared ...string) {
		_, err := w.operator.UpdatePush(w.ctx, inputTopic, pushName, q, cleared...)
		w.must(err)
	}

	switch d.IntN(4) {
	case 0:
		concurrency := pick(d, 1, 2, 16)
		w.stepf("push: the concurrency becomes %d", concurrency)
		update(openapi.UpdatePushRequest{Concurrency: &concurrency})
	case 1:
		rate := pick(d, 0.0, 5, 50)
		w.stepf("push: the rate becomes %v", rate)
		update(openapi.UpdatePushRequest{Rate: &rate})
	case 2:
		pause := d.upTo(3 * time.Second)
		w.stepf("push: paused for %v", pause)
		update(openapi.UpdatePushRequest{Paused: new(true)})
		time.Sleep(pause)
		update(openapi.UpdatePushRequest{Paused: new(false)})
	case 3:
		w.stepf("push: a filter excludes noise")
		update(openapi.UpdatePushRequest{Filter: map[string]*[]string{"header:wanted": {"true"}}})
		w.sendBurst(d)
		time.Sleep(d.upTo(5 * time.Second))
		w.stepf("push: the filter is removed")
		update(openapi.UpdatePushRequest{}, "filter")
		w.excuseNoise()
	}
}

// excuseNoise lets the push skip the noise that is stored by now.
func (w *world) excuseNoise() {
	w.readLog()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, partition := range w.log {
		for _, rec := range partition {
			if rec.nature == noise {
				w.push.history(rec).excused = true
			}
		}
	}
}
