package producer_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
)

const stoppedWarning = `level=WARN msg="oncelog: the producer has stopped, and all later writes fail; ` +
	`fix the cause, and create a new producer" `

// The program ignores all results, and never closes the producer.
func TestProducerWarnsOnceThatItHasStopped(t *testing.T) {
	named := []producer.Option{producer.WithName("till")}
	for name, c := range map[string]struct {
		options []producer.Option
		faults  map[string]fault
		record  producer.Record
		want    []string
	}{
		"long outage": {
			named,
			map[string]fault{"append": {loseResponse: true}},
			rec("v"),
			[]string{"keep failing", stoppedWarning + `name=till error="delivery-timeout`},
		},
		"refused batch": {
			named, map[string]fault{"append": {code: producer.CodeForbidden}}, rec("v"), []string{stoppedWarning + "name=till"},
		},
		"invalid record of a resumed input": {
			append(named, producer.WithResume()), nil, recTo(-1, "v"), []string{stoppedWarning + "name=till"},
		},
		"refused token": {
			nil, map[string]fault{"append": {code: producer.CodeUnauthenticated}}, rec("v"), []string{stoppedWarning + "error="},
		},
		"refused producer ID": {
			nil, map[string]fault{"allocate": {code: producer.CodeForbidden}}, rec("v"), []string{stoppedWarning + "error="},
		},
		"failure that does not stop it": {nil, map[string]fault{"append": {code: producer.CodeForbidden}}, rec("v"), nil},
		"invalid record without resume": {named, nil, recTo(-1, "v"), nil},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				log := logtest.Capture(t)
				p := w.producer(c.options...)
				defer func() { _ = p.Close(t.Context()) }()

				w.setFaultsByOp(c.faults)
				for range 3 {
					p.Send(t.Context(), c.record)
					time.Sleep(3 * time.Minute)
				}

				if log.Contains("outcome not-applied") && name == "long outage" {
					t.Error("the log says that a stored record is not applied, want no outcome")
				}
				log.Want(c.want...)
			})
		})
	}
}

// A program may exit as soon as it has the error, whichever of the producer's goroutines has met the failure.
func TestStopIsLoggedBeforeTheProgramGetsItsError(t *testing.T) {
	t.Parallel()
	refuse := func(op string) func(request) fault {
		return func(r request) fault {
			switch {
			case r.Op == op && r.Partition == 0:
				return fault{code: producer.CodeUnauthenticated}
			case r.Op == "append":
				return fault{delay: time.Second}
			}
			return fault{}
		}
	}

	for name, c := range map[string]struct {
		refusedOp string
		awaited   int // the partition whose record the program waits for
		delivery  producer.Delivery
	}{
		"refused batch":                      {"append", 0, producer.ExactlyOnce},
		"refused batch without a sequence":   {"append", 0, producer.AtLeastOnce},
		"refused batch of another partition": {"append", 1, producer.ExactlyOnce},
		"refused producer ID":                {"allocate", 0, producer.ExactlyOnce},
	} {
		for _, call := range []string{"Wait", "Flush"} {
			t.Run(name+"/"+call, func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					log := &logtest.Log{Delay: 20 * time.Millisecond}
					logger := slog.New(warningsOnlyHandler{slog.NewTextHandler(log, nil)})
					p := w.producer(producer.WithLogger(logger), producer.WithDelivery(c.delivery))
					defer time.Sleep(time.Minute) // for the delayed request
					defer func() { _ = p.Close(t.Context()) }()

					w.setFaults(refuse(c.refusedOp))
					futures := []producer.Future{p.Send(t.Context(), recTo(0, "a")), p.Send(t.Context(), recTo(1, "b"))}

					var err error
					if call == "Wait" {
						_, err = futures[c.awaited].Wait(t.Context())
					} else {
						err = p.Flush(t.Context())
					}
					if isLogged := log.Contains(stoppedWarning); err == nil || !isLogged {
						t.Errorf("%s = %v, and the stop is logged: %t; want an error after the line", call, err, isLogged)
					}
				})
			})
		}
	}
}

// A warningsOnlyHandler drops the error about each failed batch. Writing that to a slow log would delay the batch's
// result, and hide that it does not wait for the warning.
type warningsOnlyHandler struct{ slog.Handler }

func (warningsOnlyHandler) Enabled(_ context.Context, l slog.Level) bool { return l == slog.LevelWarn }

func TestClosedProducerDoesNotWarnThatItHasStopped(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		log := logtest.Capture(t)
		p := w.producer(producer.WithName("till"))
		closeProducer(t, p)

		p.Send(t.Context(), rec("late"))
		log.Want()
	})
}

// A sendingHandler stores each line of a log with the producer that has logged it.
type sendingHandler struct {
	slog.Handler
	producer *producer.Producer
	lines    int
}

func (h *sendingHandler) Enabled(_ context.Context, l slog.Level) bool { return l == slog.LevelWarn }
func (h *sendingHandler) WithAttrs([]slog.Attr) slog.Handler           { return h }

func (h *sendingHandler) Handle(ctx context.Context, line slog.Record) error {
	h.producer.Send(ctx, rec(line.Message))
	h.lines++
	return nil
}

func TestLogMayUseTheProducerThatStops(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		handler := &sendingHandler{Handler: slog.DiscardHandler}
		handler.producer = w.newImporter(producer.WithLogger(slog.New(handler)))
		defer func() { _ = handler.producer.Close(t.Context()) }()

		start := time.Now()
		handler.producer.Send(t.Context(), recTo(-1, "invalid"))
		if took := time.Since(start); took != 0 {
			t.Errorf("Send took %v, want no time: the handler must not wait for the line that it is handling", took)
		}
		if handler.lines != 1 {
			t.Errorf("got %d warnings, want 1", handler.lines)
		}
	})
}
