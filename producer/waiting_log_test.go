package producer_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
)

// A waitingLog stores each line with a producer, and waits for the result while it holds its lock, as the output of
// package log does. Its other methods take the lock too. The lock is a channel, so that virtual time goes on while a
// goroutine waits for it.
type waitingLog struct {
	slog.Handler
	producer *producer.Producer
	lock     chan struct{}
	lines    []string
}

func (l *waitingLog) Enabled(context.Context, slog.Level) bool {
	l.waitForLock()
	return true
}

func (l *waitingLog) WithAttrs([]slog.Attr) slog.Handler {
	l.waitForLock()
	return l
}

func (l *waitingLog) waitForLock() {
	l.lock <- struct{}{}
	<-l.lock
}

func (l *waitingLog) Handle(_ context.Context, line slog.Record) error {
	if strings.HasPrefix(line.Message, "oncelog:") {
		l.print(lineOf(line.Message))
	}
	return nil
}

func lineOf(text string) producer.Record { return producer.Record{Topic: "t", Value: []byte(text)} }

func (l *waitingLog) print(line producer.Record) {
	l.lock <- struct{}{}
	defer func() { <-l.lock }()

	l.lines = append(l.lines, string(line.Value))
	_, _ = l.producer.Send(context.Background(), line).Wait(context.Background())
}

func (l *waitingLog) linesAfterAMinute() []string {
	time.Sleep(time.Minute)
	l.lock <- struct{}{}
	defer func() { <-l.lock }()
	return l.lines
}

func TestWarningsDoNotDeadlockALogThatWaitsForTheProducer(t *testing.T) {
	t.Parallel()
	named := []producer.Option{producer.WithName("audit")}
	for name, c := range map[string]struct {
		options []producer.Option
		prepare func(w *world)
		line    producer.Record
		want    string
	}{
		"fenced": {
			named, func(w *world) { closeProducer(w.t, w.producer(named...)) }, rec("last"), "has stopped",
		},
		"refused batch": {
			named,
			func(w *world) { w.setFaultsByOp(map[string]fault{"append": {code: producer.CodeForbidden}}) },
			rec("last"), "has stopped",
		},
		"invalid record of a resumed input": {
			append(named, producer.WithResume()), func(*world) {}, recTo(-1, "last"), "has stopped",
		},
		"outage": {
			nil, func(w *world) { w.loseRequestsFor("append", 10*time.Second) }, rec("last"), "succeed again",
		},
		"lost records": {
			nil, func(w *world) { w.replaceStore() }, rec("last"), "has lost acknowledged records",
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				log := &waitingLog{Handler: slog.DiscardHandler, lock: make(chan struct{}, 1)}
				log.producer = w.producer(append(c.options, producer.WithLogger(slog.New(log)))...)
				defer func() { _ = log.producer.Close(t.Context()) }()
				log.print(rec("first"))

				c.prepare(w)
				log.print(c.line)

				lines := log.linesAfterAMinute()
				if !slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, c.want) }) {
					t.Errorf("got the lines %q, want one with %q", lines, c.want)
				}
			})
		})
	}
}

// The program exits after Close, which has the only warning about its failed records.
func TestCloseWaitsForASlowLog(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(request) fault { return fault{delay: time.Second} })
		log := &waitingLog{Handler: slog.DiscardHandler, producer: w.producer(), lock: make(chan struct{}, 1)}
		defer closeProducer(t, log.producer)

		p := w.producer(producer.WithLogger(slog.New(log)))
		p.Send(t.Context(), recTo(-1, "invalid"))
		wantErrorContaining(t, p.Close(t.Context()), producer.CodeInvalidArgument)

		if got := slices.Concat(w.log(0), w.log(1), w.log(2)); len(got) != 1 || !strings.Contains(got[0], "have failed") {
			t.Errorf("after Close, the log has stored %q, want the warning about the failed record", got)
		}
	})
}

func TestCloseWaitsForTheLinesAboutAnOutage(t *testing.T) {
	for name, use := range map[string]func(*testing.T, *producer.Producer){
		"producer": func(t *testing.T, p *producer.Producer) {
			noError(t, writeBySend(t.Context(), p, rec("second")))
		},
		"reader of its client": func(t *testing.T, p *producer.Producer) {
			for _, err := range p.Client().Read(t.Context(), "t", 0, producer.Read{Offset: producer.Earliest}) {
				noError(t, err)
				break
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				log := logtest.Capture(t)
				log.Delay = 2 * time.Second
				p := w.producer()
				noError(t, writeBySend(t.Context(), p, rec("first")))

				outageEnd := time.Now().Add(20 * time.Second)
				w.setFaults(func(r request) fault { return fault{loseRequest: r.At.Before(outageEnd)} })
				use(t, p)
				closeProducer(t, p)

				log.Want("keep failing", "succeed again")
			})
		})
	}
}
