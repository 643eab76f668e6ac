package producer_test

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
)

// loseRequestsFor loses all requests of one operation for a while.
func (w *world) loseRequestsFor(op string, d time.Duration) {
	until := time.Now().Add(d)
	w.setFaults(func(r request) fault { return fault{loseRequest: r.Op == op && r.At.Before(until)} })
}

func TestProducerLogsEachOutageOnce(t *testing.T) {
	for _, op := range []string{"topic", "allocate", "append"} {
		t.Run(op, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				log := logtest.Capture(t)
				sendThroughOutage := func(lasts time.Duration, opts ...producer.Option) {
					w.loseRequestsFor(op, lasts)
					p := w.producer(opts...)

					for _, r := range keyedInput(9) {
						p.Send(t.Context(), r)
					}
					closeProducer(t, p)
				}

				sendThroughOutage(2 * time.Second)
				sendThroughOutage(10*time.Second, producer.WithLogger(slog.New(slog.DiscardHandler)))
				log.Want()
				sendThroughOutage(10 * time.Second)
				log.Want(errReset.Error(), "succeed again")
			})
		})
	}
}

func TestTimeoutOfAnUnsentBatchWrapsTheCause(t *testing.T) {
	for _, op := range []string{"allocate", "append"} {
		inWorld(t, func(t *testing.T, w *world) {
			w.loseRequestsFor(op, time.Hour)
			p := w.producer(producer.WithMaxInFlight(1))
			defer closeProducer(t, p)

			sent := sendAll(p, 0, 2)
			_, _ = sent[0].Wait(t.Context()) // so that Close does not report it

			err := wantFailure(t, sent[1], producer.CodeDeliveryTimeout, openapi.NotApplied)
			if !errors.Is(err, errReset) {
				t.Errorf("%s: the error lacks the cause: %v", op, err)
			}
		})
	}
}
