package webhook_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
)

// growWithWaitingRecord gives the topic a second partition, whose record moved-0 waits for all records of the first.
func (w *webhookEnv) growWithWaitingRecord() {
	w.t.Helper()
	_, err := w.engine.UpdateTopic(w.t.Context(), "t", func(t store.Topic) (store.Topic, error) {
		t.Partitions = 2
		return t, nil
	})
	w.must(err)
	w.appendKeyed(1, "moved-0")
}

// blameFirstKey leaves a push at which the first of 20 records of k0 is a dead letter, and the second is being retried.
// The target has accepted another key in between.
func (w *webhookEnv) blameFirstKey(status int) {
	w.t.Helper()
	w.createTopic("dead", 1)
	w.refuseKeys(0, status, "k0")
	w.appendKeyed(0, keyedTexts(20, 1)...)
	w.putPush(openapi.PushRequest{Concurrency: new(16), DeadLetterTopic: "dead", MaxAttempts: new(6)})
	w.advance(time.Millisecond)

	w.appendKeyed(0, "anna-20")
	for len(w.records("dead")) == 0 {
		w.advance(100 * time.Millisecond)
	}
	w.advance(100 * time.Millisecond)
}

func TestFailingKeyIsGivenUpEarlyWhileAnAddedPartitionWaits(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusNotFound, http.StatusInternalServerError} {
		t.Run(http.StatusText(status), func(t *testing.T) {
			withWebhookEnv(t, 1, func(w *webhookEnv) {
				w.blameFirstKey(status)

				w.growWithWaitingRecord()
				w.appendKeyed(0, "k0-21")
				w.advance(20 * time.Second)

				if n := w.countRequests("moved"); n != 1 {
					w.t.Errorf("got %d requests for the added partition, want 1", n)
				}
				w.wantCommitted(21, "") // the record from after the growth keeps its retries
			})
		})
	}
}

func TestOutageMakesNoEarlyDeadLettersWhileAnAddedPartitionWaits(t *testing.T) {
	t.Parallel()
	closeConnection := func(http.ResponseWriter, *received) { panic(http.ErrAbortHandler) }
	outages := map[string]func(w *webhookEnv){
		"503":    func(w *webhookEnv) { w.refuseKeys(0, http.StatusServiceUnavailable, "k0") },
		"502":    func(w *webhookEnv) { w.refuseKeys(0, http.StatusBadGateway, "k0") },
		"closed": func(w *webhookEnv) { w.respondWith(closeConnection) },
		"unreachable": func(w *webhookEnv) {
			w.respondWith(closeConnection) // for the connections that are open
			w.mu.Lock()
			defer w.mu.Unlock()
			w.unreachable = true
		},
	}

	for name, begin := range outages {
		t.Run(name, func(t *testing.T) {
			withWebhookEnv(t, 1, func(w *webhookEnv) {
				w.blameFirstKey(http.StatusInternalServerError)

				begin(w)
				w.growWithWaitingRecord()
				w.advance(10 * time.Second)

				w.wantCommitted(1, "20")
			})
		})
	}
}

func TestFindingSaysHowToEndAWaitInWhichNothingCanBeAccepted(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string]int{"one key": 1, "so many keys that the target is blamed": 3} {
		t.Run(name, func(t *testing.T) {
			withWebhookEnv(t, 1, func(w *webhookEnv) {
				w.createTopic("dead", 1)
				w.refuseKeys(0, http.StatusNotFound, "k0", "k1", "k2")
				w.appendKeyed(0, keyedTexts(6, keys)...)
				w.growWithWaitingRecord()
				w.putPush(concurrentPushWithDeadLetters)
				w.advance(time.Hour)

				w.wantCommitted(0, "")
				advice := w.wantFindings("push-blocked")[0].Advice
				for _, want := range []string{
					"because the added partitions wait", "seek t c --partition 0 --to 6.", "skips 6 undelivered records",
				} {
					if !strings.Contains(advice, want) {
						w.t.Errorf("got the advice %q, want %q in it", advice, want)
					}
				}

				w.seek(6)
				w.advance(10 * time.Second)
				if n := w.countRequests("moved"); n != 1 {
					w.t.Errorf("after the seek, got %d requests for the added partition, want 1", n)
				}
				w.wantFindings("")
			})
		})
	}
}

func TestFindingAdvisesNoSkipOfRecordsThatWereNotTried(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.createTopic("dead", 1)
		w.respondWith(func(out http.ResponseWriter, _ *received) { out.WriteHeader(http.StatusNotFound) })
		w.appendKeyed(0, keyedTexts(500, 500)...)
		w.growWithWaitingRecord()
		w.putPush(concurrentPushWithDeadLetters)
		w.advance(time.Minute)

		if advice := w.wantFindings("push-blocked")[0].Advice; strings.Contains(advice, "seek") {
			w.t.Errorf("for a wrong URL, got the advice %q, want no seek", advice)
		}
	})
}
