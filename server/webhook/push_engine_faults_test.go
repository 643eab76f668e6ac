package webhook_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
)

// rangeRefusingEngine acts as if the consumers' memory were full.
type rangeRefusingEngine struct{ *engine }

func (e rangeRefusingEngine) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	if len(u.Positions) > 0 && !u.Positions[0].Done.Empty() {
		return nil, store.Errorf(store.CodeInvalidArgument, "no room for the ranges")
	}
	return e.engine.Commit(ctx, u)
}

func TestPositionIsCommittedAloneIfTheRangesAreRefused(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.Close()
		w.Service = webhook.Start(rangeRefusingEngine{w.engine}, w.options)
		w.refuseKeys(0, http.StatusServiceUnavailable, "anna")
		w.appendKeyed(0, "bert-0", "anna-1", "bert-2")
		w.putPush(concurrentPush)
		w.advance(time.Minute)
		w.appendKeyed(0, "bert-3")
		w.advance(time.Minute)
		w.wantCommitted(1, "")
		if w.countRequests("bert") != 3 {
			w.t.Errorf("got %d requests for bert, want 3", w.countRequests("bert"))
		}
	})
}

// Anna's dead letter is stored after its call has failed. Her record fails again while Bert's dead letter is being
// written, and so comes first in one transaction with Carl's. Carl's must still be stored.
func TestLateDeadLetterDoesNotDisplaceAnother(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.createTopic("dead", 1)
		var transactions atomic.Int32
		w.interceptCommits(func(ctx context.Context, u store.Unit) ([]store.Ack, error) {
			if len(u.Appends) > 0 {
				switch transactions.Add(1) {
				case 1:
					time.AfterFunc(100*time.Millisecond, func() { _, _ = w.engine.Commit(context.WithoutCancel(ctx), u) })
					return nil, errLost
				case 2:
					time.Sleep(3 * time.Second)
				}
			}
			return w.engine.Commit(ctx, u)
		})

		w.respondWith(func(out http.ResponseWriter, r *received) {
			time.Sleep(map[string]time.Duration{"bert-1": 500 * time.Millisecond, "carl-2": 2 * time.Second}[r.body])
			out.WriteHeader(http.StatusBadRequest)
		})

		w.appendKeyed(0, "anna-0", "bert-1", "carl-2")
		w.putPush(openapi.PushRequest{Concurrency: new(16), DeadLetterTopic: "dead", MaxAttempts: new(1)})
		w.advance(time.Minute)
		w.wantCommitted(3, "")
		w.wantOpen("0 1 2")
		if n := w.countRecords("dead", 1); n != 3 {
			t.Errorf("got %d dead letters, want 3", n)
		}
	})
}

func TestPushGoesOnWhileWritesTakeAThirdOfTheLease(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		var takes atomic.Int64
		takes.Store(11)
		w.interceptCommits(func(ctx context.Context, u store.Unit) ([]store.Ack, error) {
			select {
			case <-time.After(time.Duration(takes.Load()) * time.Second):
				return w.engine.Commit(ctx, u)
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		})
		w.acceptAfter(time.Second)
		w.appendKeyed(0, keyedTexts(200, 1)...)
		w.putPush(concurrentPush)
		w.advance(2 * time.Minute)
		if next := w.position(0).NextOffset; next < 30 {
			t.Errorf("the position is %d, want at least 30", next)
		}

		takes.Store(3600)
		w.advance(20 * time.Second)
		began := time.Now()
		w.CloseWithin(time.Second)
		if took := time.Since(began); took > 11*time.Second {
			t.Errorf("CloseWithin took %v, want at most 11s", took)
		}
	})
}

// slowPushSettingEngine takes a minute to store a push.
type slowPushSettingEngine struct{ *engine }

func (e slowPushSettingEngine) PutSetting(ctx context.Context, s store.Setting) error {
	if s.Name == "push/c" {
		time.Sleep(time.Minute)
	}
	return e.engine.PutSetting(ctx, s)
}

func TestOldFilterCountsUntilTheChangeTakesEffect(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*webhookEnv){
		"set": func(w *webhookEnv) { w.putPush(concurrentPush) },
		"update": func(w *webhookEnv) {
			w.must(w.UpdatePush(w.t.Context(), "t", "c", &openapi.UpdatePushRequest{}, []string{"filter"}, nil))
		},
		"delete": func(w *webhookEnv) { w.must(w.DeletePush(w.t.Context(), "t", "c")); w.putPush(concurrentPush) },
	} {
		t.Run(name, func(t *testing.T) {
			withWebhookEnv(t, 1, func(w *webhookEnv) {
				w.putPush(openapi.PushRequest{Filter: onlyKeys("a")})
				w.Close()
				w.Service = webhook.Start(slowPushSettingEngine{w.engine}, w.options)
				time.AfterFunc(30*time.Second, func() { w.appendKeyedByInitial("b0") })
				change(w)
				w.advance(time.Millisecond)
				w.appendKeyedByInitial("b1")
				w.wantOutcomes("unknown delivered")
				w.wantSent("b1")
			})
		})
	}
}

func TestSeekStopsAPushWithManyRanges(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		var commits atomic.Int32
		w.interceptCommits(func(ctx context.Context, u store.Unit) ([]store.Ack, error) {
			commits.Add(1)
			return w.engine.Commit(ctx, u)
		})

		w.refuseKeys(10*time.Millisecond, http.StatusRequestTimeout, "k0")
		w.appendKeyed(0, keyedTexts(4000, 2)...)
		w.putPush(concurrentPush)
		w.advance(6 * time.Second)
		commits.Store(0)
		w.advance(4 * time.Second)
		if ranges := w.position(0).Done.Len(); ranges < 800 || commits.Load() != 1 {
			t.Errorf("got %d commits in four seconds and %d ranges, want 1 and at least 800", commits.Load(), ranges)
		}

		w.seek(4000)
		w.advance(300 * time.Millisecond)
		sent := w.countRequests("k")
		w.advance(5 * time.Second)
		if late := w.countRequests("k") - sent; late > 0 {
			t.Errorf("got %d requests after the seek, want 0", late)
		}
	})
}
