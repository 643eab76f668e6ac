package producer_test

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// logText collects a logger's output.
type logText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// restartWithNext stores a batch of five records, and starts a second run that must repeat it.
func (w *world) restartWithNext(opts ...producer.Option) *producer.Producer {
	w.mustImport(keylessInput(5))
	p := w.producer(append(opts, producer.WithName("importer"))...)
	p.Next("t", 0)
	return p
}

func TestNextExplainsAWaitThatCannotEnd(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var logged logText
		p := w.restartWithNext(producer.WithLogger(slog.New(slog.NewTextHandler(&logged, nil))))
		first := sendAll(p, 0, 2)[0]
		time.Sleep(5 * time.Second)
		for _, want := range []string{"level=WARN", "WithResume", "records=2 required=5"} {
			if !strings.Contains(logged.String(), want) {
				t.Errorf("the log lacks %q: %s", want, &logged)
			}
		}
		_, err := first.Wait(t.Context())
		wantErrorSaying(t, err, producer.CodeDeliveryTimeout, "after Next", "only 2 of its 5 records", "WithResume")
		wantErrorSaying(t, p.Close(t.Context()), producer.CodeDeliveryTimeout, "after Next")
		if n := strings.Count(logged.String(), "level=WARN"); n != 1 {
			t.Errorf("%d warnings: %s", n, &logged)
		}
	})
}

func TestNextExplainsAnEarlyFlush(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.restartWithNext()
		sendAll(p, 0, 2)
		wantErrorSaying(t, p.Close(t.Context()), producer.CodeSequenceOverlap, "after Next", "only 2 of its 5 records", "Flush")
	})
}

func TestNextDoesNotWarnOfACompleteBatch(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var logged logText
		p := w.restartWithNext(producer.WithLogger(slog.New(slog.NewTextHandler(&logged, nil))))
		w.decide(func(request) fate { return fate{late: 10 * time.Second} })
		wantOffsets(t, sendAll(p, 0, 6), 0)
		closeProducer(t, p)
		if logged.String() != "" {
			t.Errorf("it logs %s", &logged)
		}
	})
}
