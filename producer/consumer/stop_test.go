package consumer_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

// workFor waits as a handler does that gives up when its context ends.
func workFor(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

func TestStopCommitsOnlyCallsThatCannotHaveBeenCutShort(t *testing.T) {
	for name, c := range map[string]struct {
		work          func(context.Context)
		wantCommitted int64
		wantWait      time.Duration
	}{
		"it finishes in time":           {func(ctx context.Context) { workFor(ctx, 4*time.Second) }, 1, 3 * time.Second},
		"it never consults its context": {func(context.Context) { time.Sleep(time.Minute) }, 1, 59 * time.Second},
		"it waits for Done":             {func(ctx context.Context) { workFor(ctx, time.Minute) }, 0, 5 * time.Second},
		"it polls Err": {func(ctx context.Context) {
			for time.Sleep(time.Second / 2); ctx.Err() == nil; {
				time.Sleep(time.Second)
			}
		}, 0, 5500 * time.Millisecond},
		"it waits for a derived context": {func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			<-ctx.Done()
		}, 0, 5 * time.Second},
	} {
		for kind, options := range map[string]consumer.Consumer{
			"serial": {}, "concurrent": {Concurrency: 4}, "with dead letters": {DeadLetterTopic: "out", MaxAttempts: 1},
		} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
					v.send(0, "a")
					w := v.start(options, func(ctx context.Context, _ producer.Stored) error {
						c.work(ctx)
						return nil
					})
					time.Sleep(time.Second)

					stoppedAt := time.Now()
					err := w.stop()

					waited := time.Since(stoppedAt).Round(time.Second / 2)
					if !errors.Is(err, context.Canceled) || waited != c.wantWait {
						t.Errorf("the worker has ended with %v after %v, want context.Canceled after %v", err, waited, c.wantWait)
					}
					v.wantCommitted(c.wantCommitted)
					v.wantRecords("out", 0)
				})
			})
		}
	}
}

func TestNoCallStartsDuringTheGracePeriod(t *testing.T) {
	withVirtual(t, 1, func(_ *testing.T, v *virtualServer) {
		v.send(0, keys(50, 50)...)
		w := v.start(consumer.Consumer{RetryDelay: time.Second}, sleepingHandler(10*time.Millisecond))
		time.Sleep(25 * time.Millisecond)

		_ = w.stop()

		v.wantEachOnce(0, 3)
		v.wantCommitted(3)
	})
}

func TestHandlerMayReturnTheErrorOfTheApplicationsContext(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
		v.send(0, "a")
		c := consumer.Consumer{Topic: "in", Name: "c", DeadLetterTopic: "out", MaxAttempts: 1}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		err := c.Run(ctx, v.Client, func(context.Context, []producer.Stored) error {
			<-ctx.Done()
			return ctx.Err()
		})

		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the worker has ended with %v, want context.DeadlineExceeded", err)
		}
		v.wantCommitted(0)
		v.wantRecords("out", 0)
	})
}
