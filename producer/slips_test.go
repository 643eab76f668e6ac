package producer_test

import (
	"errors"
	"fmt"
	"log/slog"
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

func TestIgnoredErrorOfTxSendIsWarnedOfOnceForEachCause(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		log := logtest.Capture(t)
		p := w.producer()
		defer closeProducer(t, p)
		misspelt, invalid := producer.Record{Topic: "misspelt", Value: []byte("v")}, recTo(-1, "v")

		err := p.Transact(t.Context(), func(tx *producer.Tx) error { return tx.Send(misspelt) })
		wantErrorContaining(t, err, producer.CodeUnknownTopic)
		log.Want()

		for _, ignored := range []producer.Record{invalid, invalid, misspelt, misspelt} {
			noError(t, p.Transact(t.Context(), func(tx *producer.Tx) error {
				_ = tx.Send(ignored)
				return tx.Send(rec("rest"))
			}))
		}
		log.Want(`topic=t error="invalid-argument`, `topic=misspelt error="GET /topics/misspelt: unknown-topic`)
		w.wantLog(0, "rest", "rest", "rest", "rest")
	})
}

func TestRecordThatIsSentAgainIsNotWarnedOf(t *testing.T) {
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

func TestPartitionerWithASignedHashIsWarnedOfOnce(t *testing.T) {
	for result, wantWarnings := range map[int][]string{0: nil, -1: nil, -2: {"use an unsigned hash"}} {
		for name, write := range map[string]writeFunc{"Send": writeBySend, "Append": writeByAppend, "Tx": writeByTransact} {
			t.Run(fmt.Sprint(name, result), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					log := logtest.Capture(t)
					p := w.producer(producer.WithPartitioner(func(producer.Record, int) int { return result }))
					defer closeProducer(t, p)

					for range 2 {
						noError(t, write(t.Context(), p, producer.Record{Topic: "t", Key: []byte("anna")}))
					}
					log.Want(wantWarnings...)
				})
			})
		}
	}
}

func TestNextWithoutANameIsWarnedOfOnce(t *testing.T) {
	for name, wantWarnings := range map[string][]string{"importer": nil, "": {"create the producer with WithName"}} {
		inWorld(t, func(t *testing.T, w *world) {
			log := logtest.Capture(t)
			var options []producer.Option
			if name != "" {
				options = append(options, producer.WithName(name))
			}
			p := w.producer(options...)
			defer closeProducer(t, p)

			p.Next("t", 0)
			p.Next("t", 1)
			log.Want(wantWarnings...)
		})
	}
}

func TestOnlyOverlappingLoopsOverAReaderAreWarnedOf(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		log := logtest.Capture(t)
		p := w.producer()
		defer closeProducer(t, p)
		wantOffsets(t, sendAll(p, 0, 3), 0)

		reader := p.Client().ReadTopic("t", producer.Read{})
		takeOne := func() {
			for _, err := range reader.Records(t.Context()) {
				noError(t, err)
				break
			}
		}
		takeOne()
		for _, err := range reader.Records(t.Context()) {
			noError(t, err)
			log.Want()
			takeOne()
			break
		}
		log.Want("two loops use one TopicReader")
	})
}

// The log's own record has the slip, so the warning is caused while the log holds its lock, and causes itself again.
func TestWarningOfASlipNeitherDeadlocksNorLoops(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		log := &waitingLog{Handler: slog.DiscardHandler, lock: make(chan struct{}, 1)}
		signed := producer.WithPartitioner(func(producer.Record, int) int { return -2 })
		log.producer = w.producer(signed, producer.WithLogger(slog.New(log)))
		defer closeProducer(t, log.producer)

		log.print(lineOf("first"))
		if lines := log.linesAfterAMinute(); len(lines) != 2 {
			t.Errorf("got the lines %q, want the first one and one warning", lines)
		}
	})
}
