package producer_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
)

// restartWithNext stores a batch of five records, and starts a second run that must repeat it.
func (w *world) restartWithNext(opts ...producer.Option) *producer.Producer {
	w.mustImport(keylessInput(5))
	p := w.producer(append(opts, producer.WithName("importer"))...)
	p.Next("t", 0)
	return p
}

// A program that skips its stored records with Next must send the last stored batch again for comparison. If it
// waits before it has sent all of that batch, the wait cannot finish. The producer logs a warning after three
// seconds, and the error with which the call finally fails names the cause.
func TestNextExplainsAWaitThatCannotEnd(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		logged, p := logtest.Capture(t), w.restartWithNext()
		first := sendAll(p, 0, 2)[0]
		time.Sleep(5 * time.Second)
		logged.Want(`or use WithResume" topic=t partition=0 records=2 required=5`)
		_, err := first.Wait(t.Context())
		wantErrorContaining(t, err, producer.CodeDeliveryTimeout, "after Next", "only 2 of its 5 records", "WithResume")
		wantErrorContaining(t, p.Close(t.Context()), producer.CodeDeliveryTimeout, "after Next")
		logged.Want(stoppedWarning)
	})
}

func TestNextExplainsAnEarlyFlush(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		logged, p := logtest.Capture(t), w.restartWithNext(producer.WithLogger(slog.New(slog.DiscardHandler)))
		sendAll(p, 0, 2)
		time.Sleep(5 * time.Second)
		logged.Want() // The program's own logger gets the warning.
		wantErrorContaining(t, p.Close(t.Context()), producer.CodeSequenceOverlap, "after Next", "only 2 of its 5 records", "Flush")
	})
}

func TestNextDoesNotWarnOfACompleteBatch(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		logged, p := logtest.Capture(t), w.restartWithNext()
		w.setFaults(func(request) fault { return fault{responseDelay: 10 * time.Second} })
		wantOffsets(t, sendAll(p, 0, 6), 0)
		closeProducer(t, p)
		logged.Want()
	})
}
