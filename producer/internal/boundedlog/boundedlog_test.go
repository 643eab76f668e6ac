package boundedlog_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/producer/internal/boundedlog"
	"github.com/oncelog/oncelog/producer/internal/logtest"
)

func TestCallerWaitsOnlyBrieflyForItsLine(t *testing.T) {
	t.Parallel()
	for delay, wantWait := range map[time.Duration]time.Duration{
		10 * time.Millisecond: 10 * time.Millisecond,
		time.Minute:           250 * time.Millisecond,
	} {
		synctest.Test(t, func(t *testing.T) {
			output := &logtest.Log{Delay: delay}
			log := new(boundedlog.Writer).Logger(slog.New(slog.NewTextHandler(output, nil)))

			began := time.Now()
			log.With("name", "till").WithGroup("batch").Warn("late", "records", 3)
			if waited := time.Since(began); waited != wantWait {
				t.Errorf("with a log that takes %v, the caller waited %v, want %v", delay, waited, wantWait)
			}

			time.Sleep(delay)
			if want := "msg=late name=till batch.records=3"; !output.Contains(want) {
				t.Errorf("a log that takes %v lacks the line %q", delay, want)
			}
		})
	}
}

func TestFlushWaitsForAllEarlierLines(t *testing.T) {
	t.Parallel()
	for delay, wantWait := range map[time.Duration]time.Duration{
		2 * time.Second: 1750 * time.Millisecond,
		time.Minute:     10 * time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			var writer boundedlog.Writer
			writer.Logger(slog.New(slog.NewTextHandler(&logtest.Log{Delay: delay}, nil))).Warn("slow")
			writer.Logger(slog.New(slog.NewTextHandler(&logtest.Log{}, nil))).Warn("quick")

			began := time.Now()
			writer.Flush()
			if waited := time.Since(began); waited != wantWait {
				t.Errorf("with a line that takes %v, Flush waited %v, want %v", delay, waited, wantWait)
			}
			time.Sleep(delay)
		})
	}
}

// A hookedHandler calls a function at the start of each method.
type hookedHandler struct {
	slog.Handler
	before func(method string, attrs []slog.Attr)
}

func (h hookedHandler) Enabled(ctx context.Context, level slog.Level) bool {
	h.before("Enabled", nil)
	return h.Handler.Enabled(ctx, level)
}

func (h hookedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.before("WithAttrs", attrs)
	return hookedHandler{h.Handler.WithAttrs(attrs), h.before}
}

func (h hookedHandler) WithGroup(name string) slog.Handler {
	h.before("WithGroup", nil)
	return hookedHandler{h.Handler.WithGroup(name), h.before}
}

func TestHandlerMayTakeItsLockInAnyMethod(t *testing.T) {
	t.Parallel()
	for _, lockingMethod := range []string{"Enabled", "WithAttrs", "WithGroup"} {
		t.Run(lockingMethod, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				unlocked := make(chan struct{})
				time.AfterFunc(5*time.Second, func() { close(unlocked) })
				waitForLock := func(method string, _ []slog.Attr) {
					if method == lockingMethod {
						<-unlocked
					}
				}

				var output logtest.Log
				var writer boundedlog.Writer
				log := writer.Logger(slog.New(hookedHandler{slog.NewTextHandler(&output, nil), waitForLock}))

				began := time.Now()
				log.With("name", "till").WithGroup("batch").With("partition", 1).Warn("late", "records", 3)
				if waited, want := time.Since(began), 250*time.Millisecond; waited != want {
					t.Errorf("the caller waited %v for the lock, want %v", waited, want)
				}

				writer.Flush()
				if want := "msg=late name=till batch.partition=1 batch.records=3"; !output.Contains(want) {
					t.Errorf("after Flush, the log lacks the line %q", want)
				}
			})
		})
	}
}

func TestHandlerMayChangeItsAttributes(t *testing.T) {
	t.Parallel()
	addPrefix := func(_ string, attrs []slog.Attr) {
		for i := range attrs {
			attrs[i].Key = "app." + attrs[i].Key
		}
	}

	var output logtest.Log
	var writer boundedlog.Writer
	handler := writer.Logger(slog.New(hookedHandler{slog.NewTextHandler(&output, nil), addPrefix})).Handler()
	shared := []slog.Attr{slog.String("topic", "t")} // as an outage.Monitor has them

	for _, message := range []string{"first", "second"} {
		slog.New(handler.WithAttrs(shared)).Warn(message)
		writer.Flush()
		if want := "msg=" + message + " app.topic=t"; !output.Contains(want) {
			t.Errorf("the log lacks the line %q; the attributes are now %v", want, shared)
		}
	}
}

func TestLinesBelowTheHandlersLevelAreLeftOut(t *testing.T) {
	t.Parallel()
	var output logtest.Log
	var writer boundedlog.Writer

	writer.Logger(slog.New(slog.NewTextHandler(&output, nil))).Debug("detail")
	writer.Flush()

	if output.Contains("detail") {
		t.Error("a log at the level Info has a debug line, want none")
	}
}
