package producer_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// These tests imitate responses that only a gateway gives.

// refusingOldRetries returns a transport that refuses a retry once its age has reached maxAge, and counts the requests
// that have an age.
func (w *world) refusingOldRetries(
	maxAge time.Duration, outcome openapi.Outcome,
) (_ producer.Option, withAge *atomic.Int64) {
	withAge = new(atomic.Int64)
	return producer.WithTransport(roundTrip(func(r *http.Request) (*http.Response, error) {
		age, err := strconv.ParseInt(r.Header.Get("Oncelog-Retry-Age"), 10, 64)
		if err != nil {
			return w.RoundTrip(r)
		}
		if withAge.Add(1); age < maxAge.Milliseconds() {
			return w.RoundTrip(r)
		}

		refusal := httptest.NewRecorder()
		refusal.Header().Set("Content-Type", openapi.ProblemContentType)
		refusal.WriteHeader(http.StatusConflict)
		fmt.Fprintf(refusal, `{"code":"producer-expired","outcome":%q,"lastEpoch":0,"lastSeq":null}`, outcome)
		return refusal.Result(), nil
	})), withAge
}

func TestOldRetryOfAFirstBatchFailsInsteadOfBeingStoredAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		transport, withAge := w.refusingOldRetries(10*time.Second, openapi.Unknown)
		p := w.producer(transport)
		defer closeProducer(t, p)
		w.setFaultsByOp(map[string]fault{"append": {loseResponse: true}})

		wantFailure(t, p.Send(t.Context(), rec("old")), producer.CodeUndecided, openapi.Unknown)

		w.setFaults(nil)
		withAge.Store(0)
		wantOffset(t, p.Send(t.Context(), rec("new")), 1, false)
		w.wantLog(0, "old", "new")
		if withAge.Load() > 0 {
			t.Error("the first attempt of the next batch has an age")
		}
	})
}

func TestRetryAgeBeginsAgainWithNewSequenceNumbers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		transport, withAge := w.refusingOldRetries(10*time.Second, openapi.NotApplied)
		p := w.producer(transport)
		defer closeProducer(t, p)
		w.setFaults(func(r request) fault { return fault{refuseConnection: r.Op == "append" && r.Epoch == 0} })

		// No attempt has left the machine, so the batch is safe to send under the next epoch.
		wantOffset(t, p.Send(t.Context(), rec("a")), 0, false)

		if withAge.Load() == 0 {
			t.Error("no retry has had an age")
		}
	})
}

func TestOnlyRetriesOfAFirstBatchHaveAnAge(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		transport, withAge := w.refusingOldRetries(0, openapi.Unknown)
		p := w.producer(transport)
		defer closeProducer(t, p)
		wantOffset(t, p.Send(t.Context(), rec("a")), 0, false)
		w.setFaults(faultsInOrder(fault{loseResponse: true, responseDelay: 20 * time.Second}))

		wantOffset(t, p.Send(t.Context(), rec("b")), 1, true)

		if withAge.Load() > 0 {
			t.Error("the retry of a later batch has an age")
		}
	})
}

func TestAckSaysThatADuplicateWasNotCompared(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer(producer.WithTransport(roundTrip(func(r *http.Request) (*http.Response, error) {
			response, err := w.RoundTrip(r)
			if err != nil {
				return nil, err
			}

			body, err := io.ReadAll(response.Body)
			body = bytes.ReplaceAll(body, []byte(`"duplicate":true`), []byte(`"duplicate":true,"uncompared":1`))
			response.Body = io.NopCloser(bytes.NewReader(body))
			return response, err
		})))
		defer closeProducer(t, p)

		for _, key := range []string{"", "order-17"} {
			w.setFaults(faultsInOrder(fault{loseResponse: true}))
			repeated := must[producer.Ack](t)(p.Append(t.Context(), rec("a"), key))
			stored := must[producer.Ack](t)(p.Send(t.Context(), rec("b")).Wait(t.Context()))

			if !repeated.Uncompared || stored.Uncompared {
				t.Errorf("with the key %q, got %+v and %+v, want only the first to be uncompared", key, repeated, stored)
			}
		}
	})
}
