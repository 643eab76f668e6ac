package consumer

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// A handler that watches the application's context can return before the worker has cancelled the call's own context.
func TestCallThatSeesTheStopBeforeItsWorkerIsDiscarded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		appCtx, stop := context.WithCancel(t.Context())
		callCtx, cancelCall := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, stop)
		time.AfterFunc(2*time.Second, cancelCall)

		handle := discardInterruptedCalls(appCtx, func(context.Context, *producer.Tx, []producer.Stored) error {
			<-appCtx.Done()
			return nil
		})

		if err := handle(callCtx, nil, nil); !errors.Is(err, context.Canceled) {
			t.Errorf("the interrupted call returned %v, want %v", err, context.Canceled)
		}
		if callCtx.Err() == nil {
			t.Error("the call ended before its own context, want it to wait so that its records do not count as failed")
		}
	})
}
