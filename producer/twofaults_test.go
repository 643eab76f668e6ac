package producer_test

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// inTurn returns a rule that gives the appends these fates, one each, and delivers all other requests.
func inTurn(fates ...fate) func(request) fate {
	return func(r request) (next fate) {
		if r.Op == "append" && len(fates) > 0 {
			next, fates = fates[0], fates[1:]
		}
		return next
	}
}

// A batch is stored but its response is lost, the retry is refused for the moment, and then the server forgets the
// producer. Sending the batch under a new identity would store it twice.
func TestLostResponseIsRememberedAfterAnotherFailure(t *testing.T) {
	for _, forgotten := range []producer.Code{producer.CodeUnknownProducerID, producer.CodeOutOfOrderSequence} {
		inWorld(t, func(t *testing.T, w *world) {
			w.decide(inTurn(fate{loseAnswer: true}, fate{code: producer.CodeTopicDeleting}, fate{code: forgotten}))
			p := w.producer()
			wantFailure(t, sendAll(p, 0, 1)[0], producer.CodeUndecided, openapi.Unknown)
			wantOffset(t, sendAll(p, 1, 1)[0], 1, false)
			closeProducer(t, p)
			w.wantLog(0, "r0", "r1")
		})
	}
}

// The second half of a split batch is split again. Its parts do not begin at the first record of the original batch,
// and each future must still find its own result.
func TestFuturesOfABatchThatIsSplitTwice(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		tooLarge := fate{code: producer.CodeTooLarge}
		w.decide(inTurn(tooLarge, fate{}, tooLarge))
		p := w.producer(producer.WithBatchBytes(1<<16), producer.WithLinger(time.Second))
		futures := sendAll(p, 0, 8)
		closeProducer(t, p)
		w.wantAppends(0, "0:0", "0:0", "0:4", "0:4", "0:6")
		wantOffsets(t, futures, 0)
	})
}

// A proxy may deliver a copy of a refused request after the producer has given up. A caller that was told not-applied
// would send the record again, and store it twice.
func TestGivingUpAfterARetryableRefusalIsUnknown(t *testing.T) {
	for name, options := range map[string][]producer.Option{
		"exactly once":           nil,
		"at least once":          {producer.WithDelivery(producer.AtLeastOnce)},
		"at least once, 1 retry": {producer.WithDelivery(producer.AtLeastOnce), producer.WithRetries(1)},
		"at most once":           {producer.WithDelivery(producer.AtMostOnce)},
	} {
		for _, code := range []producer.Code{producer.CodeNotReady, producer.CodeTopicDeleting} {
			t.Run(name+"/"+string(code), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					var refused []byte
					w.decide(func(r request) fate {
						if r.Op != "append" {
							return fate{}
						}
						refused = r.Body
						return fate{code: code}
					})
					p := w.producer(short(options...)...)
					_, err := sendAll(p, 0, 1)[0].Wait(t.Context())
					closeProducer(t, p)

					late := httptest.NewRequest(http.MethodPost, "/topics/t/partitions/0/batches", bytes.NewReader(refused))
					late.Header.Set("Content-Type", batch.ContentType)
					w.handler.ServeHTTP(httptest.NewRecorder(), late)
					w.wantLog(0, "r0")
					if producer.OutcomeOf(err) != openapi.Unknown {
						t.Errorf("got %v, want the outcome unknown", err)
					}
				})
			})
		}
	}
}

func TestOutcomeOfATransactionAfterARetryableRefusal(t *testing.T) {
	for last, want := range map[producer.Code]openapi.Outcome{
		producer.CodeNotReady:        openapi.Unknown,
		producer.CodeForbidden:       openapi.Unknown,
		producer.CodeInvalidArgument: openapi.NotApplied,
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.decide(func(r request) fate {
				if r.Try == 1 {
					return fate{code: producer.CodeNotReady}
				}
				return fate{code: last, retryAfter: "60"}
			})
			p := w.producer(short()...)
			err := p.Transact(t.Context(), func(tx *producer.Tx) error { return tx.Send(rec("r0")) })
			closeProducer(t, p)
			if !errors.Is(err, last) || producer.OutcomeOf(err) != want {
				t.Errorf("got %v, want %s with the outcome %s", err, last, want)
			}
		})
	}
}
