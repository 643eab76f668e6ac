package consumer

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// This file decides what becomes of the calls that are running when [Consumer.Run] is stopped.
//
// A handler may react to the end of its context by returning nil in the middle of its records, and committing that call
// would skip the rest. But discarding every running call would repeat records at each stop. The calls therefore get some
// time to finish before their context ends, and only those that may have seen it end are discarded.

// stopGracePeriod is how long the context of a running call outlasts the one that was passed to [Consumer.Run].
const stopGracePeriod = 5 * time.Second

// withGracePeriod returns a context that has the values of parent, and ends some time after it.
func withGracePeriod(parent context.Context, period time.Duration) (context.Context, context.CancelFunc) {
	if period == 0 {
		return context.WithCancel(parent)
	}

	ctx, cancel := context.WithCancelCause(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() {
		select {
		case <-time.After(period):
			cancel(context.Cause(parent))
		case <-ctx.Done():
		}
	})

	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// completingCalls wraps handle so that a call succeeds only if it cannot have been cut short, and the records that it
// has sent are stored.
func completingCalls(handle handler) handler {
	return func(ctx context.Context, records []producer.Stored) error {
		return producer.AwaitSends(ctx, func(ctx context.Context) error {
			watched := &watchedContext{Context: ctx}
			if err := handle(watched, records); err != nil { //nolint:contextcheck // watched derives from ctx
				return err
			}

			if watched.wasConsulted.Load() {
				return ctx.Err()
			}
			return nil
		})
	}
}

// A watchedContext notes whether anybody has asked for its end. Deriving a context that can be cancelled does that too.
type watchedContext struct {
	context.Context
	wasConsulted atomic.Bool
}

func (c *watchedContext) Done() <-chan struct{} {
	c.wasConsulted.Store(true)
	return c.Context.Done()
}

func (c *watchedContext) Err() error {
	c.wasConsulted.Store(true)
	return c.Context.Err()
}
