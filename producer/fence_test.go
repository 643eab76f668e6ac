package producer_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
)

func (w *world) takeOverName(name string) {
	w.t.Helper()
	_, err := mustClient(w.t, w).ClaimProducer(w.t.Context(), name)
	noError(w.t, err)
}

func TestReplacedProducerCannotWrite(t *testing.T) {
	forEachWrite(t, allWrites, func(t *testing.T, w *world, write writeFunc) {
		log := logtest.Capture(t)
		old := w.producer(producer.WithName("shop"))
		defer old.Close(t.Context())
		noError(t, write(t.Context(), old, rec("old")))

		current := w.producer(producer.WithName("shop"))
		defer closeProducer(t, current)
		err := write(t.Context(), old, rec("replaced"))
		wantErrorContaining(t, err, producer.CodeProducerFenced, "outcome not-applied")

		noError(t, write(t.Context(), current, rec("new")))
		w.wantLog(0, "old", "new")

		// Only a fenced Send stops the producer.
		if errors.Is(old.Flush(t.Context()), producer.CodeStopped) {
			log.Want(stoppedWarning)
		}
		log.Want()
	})
}

func TestRetryOfAStoredWriteSucceedsAfterATakeover(t *testing.T) {
	forEachWrite(t, writesWithAKey, func(t *testing.T, w *world, write writeFunc) {
		p := w.producer(producer.WithName("shop"))
		defer closeProducer(t, p)
		w.setFaults(func(request) fault {
			return fault{loseResponse: true, then: func() {
				w.setFaults(nil)
				w.takeOverName("shop")
			}}
		})

		noError(t, write(t.Context(), p, rec("a")))
		wantErrorContaining(t, write(t.Context(), p, rec("b")), producer.CodeProducerFenced)
		w.wantLog(0, "a")
	})
}

func TestNameDoesNotFenceATransactionWithAPosition(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer(producer.WithName("shop"))
		defer closeProducer(t, p)
		noError(t, writeBySend(t.Context(), p, recTo(1, "input")))
		claims, err := p.Client().Claim(t.Context(), "t", "billing", openapi.ClaimRequest{Member: "billing-1"})
		noError(t, err)
		w.takeOverName("shop")

		noError(t, p.Transact(t.Context(), func(tx *producer.Tx) error {
			tx.Commit(openapi.TransactionCommit{
				Topic: "t", Consumer: "billing", Partition: 1, NextOffset: 1, Generation: claims[0].Generation,
			})
			return tx.Send(rec("result"))
		}))
		w.wantLog(0, "result")
	})
}

func TestProducerWarnsOnceIfTheFenceIsIgnored(t *testing.T) {
	forEachWrite(t, writesWithAKey, func(t *testing.T, w *world, write writeFunc) {
		log := logtest.Capture(t)
		server := w.handler
		w.serve(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
			r.Header.Del("Producer-Fence")
			server.ServeHTTP(out, r)
		}))
		unnamed, named := w.producer(), w.producer(producer.WithName("shop"))
		defer closeProducer(t, unnamed)
		defer closeProducer(t, named)

		noError(t, write(t.Context(), unnamed, rec("a")))
		log.Want()

		noError(t, write(t.Context(), named, rec("b")))
		noError(t, write(t.Context(), named, rec("c")))
		log.Want("may not be fenced")
	})
}
