package producer_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
)

func TestTxRefusesRecordsAfterItsFunctionHasReturned(t *testing.T) {
	for name, c := range map[string]struct {
		result       error
		wantWarnings []string
	}{
		"after a success": {nil, []string{"method=tx.Send", "method=tx.Commit"}},
		"after a failure": {errors.New("sorry"), nil},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				log := logtest.Capture(t)
				p := w.producer()
				defer closeProducer(t, p)

				var leaked *producer.Tx
				_ = p.Transact(t.Context(), func(tx *producer.Tx) error {
					leaked = tx
					return c.result
				})

				for range 2 {
					err := leaked.Send(rec("late"))
					wantErrorContaining(t, err, producer.CodeInvalidArgument, "has already returned")
					leaked.Commit(openapi.TransactionCommit{Topic: "t", Consumer: "c"})
				}
				log.Want(c.wantWarnings...)
			})
		})
	}
}

func TestGoroutinesMayShareATx(t *testing.T) {
	const goroutines, recordsEach = 8, 1000
	inWorld(t, func(t *testing.T, w *world) {
		log := logtest.Capture(t)
		p := w.producer()
		defer closeProducer(t, p)

		noError(t, p.Transact(t.Context(), func(tx *producer.Tx) error {
			var senders sync.WaitGroup
			for range goroutines {
				senders.Go(func() {
					for range recordsEach {
						if err := tx.Send(rec("v")); err != nil {
							t.Error(err)
						}
					}
				})
			}
			senders.Wait()
			return nil
		}))

		if got := len(w.log(0)); got != goroutines*recordsEach {
			t.Errorf("got %d records, want %d", got, goroutines*recordsEach)
		}
		log.Want()
	})
}

func TestIgnoredErrorOfTxSendFailsTheTransaction(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		log := logtest.Capture(t)
		p := w.producer()
		defer closeProducer(t, p)

		for first, code := range map[*producer.Record]producer.Code{
			{Topic: "misspelt"}:                    producer.CodeUnknownTopic,
			{Topic: "t", Key: make([]byte, 1<<20)}: producer.CodeTooLarge,
		} {
			err := p.Transact(t.Context(), func(tx *producer.Tx) error {
				_ = tx.Send(*first)
				for n := range 20 {
					_ = tx.Send(recTo(-1, fmt.Sprint("invalid ", n)))
				}
				return tx.Send(rec("rest"))
			})

			wantErrorContaining(t, err, code, "tx.Send has failed")
			if outcome := producer.OutcomeOf(err); outcome != openapi.NotApplied {
				t.Errorf("got the outcome %s, want not-applied", outcome)
			}
		}

		w.wantLog(0)
		log.Want()
	})
}

func TestRecordThatIsAcceptedLaterDoesNotFailTheTransaction(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		log := logtest.Capture(t)
		p := w.producer()
		defer closeProducer(t, p)

		noError(t, p.Transact(t.Context(), func(tx *producer.Tx) error {
			record := producer.Record{Topic: "new", Value: []byte("v")}
			wantErrorContaining(t, tx.Send(record), producer.CodeUnknownTopic)

			w.createTopic("new")
			return tx.Send(record)
		}))
		log.Want()
	})
}

func TestPartitionerWithASignedHashFailsTheRecord(t *testing.T) {
	forEachWrite(t, allWrites, func(t *testing.T, w *world, write writeFunc) {
		result := -2
		p := w.producer(producer.WithPartitioner(func(producer.Record, int) int { return result }))
		defer closeProducer(t, p)
		record := producer.Record{Topic: "t", Key: []byte("anna"), Value: []byte("v")}

		wantErrorContaining(t, write(t.Context(), p, record), producer.CodeInvalidArgument, "use an unsigned hash")

		result = -1
		noError(t, write(t.Context(), p, record))
		if got := slices.Concat(w.log(0), w.log(1), w.log(2)); len(got) != 1 {
			t.Errorf("got the records %q, want only the second one", got)
		}
	})
}

func TestNextWithoutANameStopsTheProducer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()

		p.Next("t", 0)

		wantErrorContaining(t, writeBySend(t.Context(), p, rec("v")), producer.CodeStopped, "add WithName")
		wantErrorContaining(t, p.Close(t.Context()), producer.CodeInvalidArgument, "add WithName")
		w.wantLog(0)
	})
}

func TestNilCallbackActsLikeSend(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()

		p.SendFunc(t.Context(), rec("stored"), nil)
		p.SendFunc(t.Context(), forUnknownTopic, nil)

		wantErrorContaining(t, p.Close(t.Context()), producer.CodeUnknownTopic)
		w.wantLog(0, "stored")
	})
}
