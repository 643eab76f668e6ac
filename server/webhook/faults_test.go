package webhook_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
)

// errLost is the error of a call to the engine whose answer is lost.
var errLost = store.Errorf(store.CodeCommitTimeout, "no answer")

// rangeRefusingEngine acts as if the consumers' memory were full.
type rangeRefusingEngine struct{ *engine }

func (e rangeRefusingEngine) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	if len(u.Positions) > 0 && !u.Positions[0].Done.Empty() {
		return nil, store.Errorf(store.CodeInvalidArgument, "no room for the ranges")
	}
	return e.engine.Commit(ctx, u)
}

func TestPositionIsCommittedAloneIfTheRangesAreRefused(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.Close()
		w.Service = webhook.Start(rangeRefusingEngine{w.engine}, w.options)
		w.refusesKeys(0, http.StatusServiceUnavailable, "anna")
		w.appendKeyed(0, "bert-0", "anna-1", "bert-2")
		w.push(sixteen)
		w.after(time.Minute)
		w.appendKeyed(0, "bert-3")
		w.after(time.Minute)
		if w.committed(1, ""); w.times("bert") != 3 {
			w.t.Errorf("%d requests for 3 records", w.times("bert"))
		}
	})
}
