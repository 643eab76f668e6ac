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

// Anna's letter lands after its call has failed. Her record fails again while Bert's letter is being written, and so
// comes first in one transaction with Carl's.
func TestLetterThatLandsLateCostsNoOtherItsLetter(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 1)
		var transactions atomic.Int32
		w.steerCommits(func(ctx context.Context, u store.Unit) ([]store.Ack, error) {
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

		w.answers(func(out http.ResponseWriter, r *received) {
			time.Sleep(map[string]time.Duration{"bert-1": 500 * time.Millisecond, "carl-2": 2 * time.Second}[r.body])
			out.WriteHeader(http.StatusBadRequest)
		})

		w.appendKeyed(0, "anna-0", "bert-1", "carl-2")
		w.push(openapi.PushRequest{Concurrency: new(16), DeadLetterTopic: "dead", MaxAttempts: new(1)})
		w.after(time.Minute)
		w.committed(3, "")
		w.open("0 1 2")
		if n := w.stored("dead", 1); n != 3 {
			t.Errorf("%d letters", n)
		}
	})
}

func TestPushGoesOnWhileWritesTakeAThirdOfTheLease(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		var takes atomic.Int64
		takes.Store(11)
		w.steerCommits(func(ctx context.Context, u store.Unit) ([]store.Ack, error) {
			select {
			case <-time.After(time.Duration(takes.Load()) * time.Second):
				return w.engine.Commit(ctx, u)
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		})
		w.refusesKeys(time.Second, 0)
		w.appendKeyed(0, customers(200, 1)...)
		w.push(sixteen)
		w.after(2 * time.Minute)
		if next := w.position(0).NextOffset; next < 30 {
			t.Errorf("the position is %d", next)
		}

		takes.Store(3600)
		w.after(20 * time.Second)
		began := time.Now()
		w.CloseWithin(time.Second)
		if took := time.Since(began); took > 11*time.Second {
			t.Errorf("the stop took %v", took)
		}
	})
}

// slowSettings takes a minute to store a push.
type slowSettings struct{ *engine }

func (e slowSettings) PutSetting(ctx context.Context, s store.Setting) error {
	if s.Name == "push/c" {
		time.Sleep(time.Minute)
	}
	return e.engine.PutSetting(ctx, s)
}

func TestOldFilterCountsUntilTheChangeTakesEffect(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*world){
		"set": func(w *world) { w.push(sixteen) },
		"update": func(w *world) {
			w.must(w.UpdatePush(w.t.Context(), "t", "c", &openapi.UpdatePushRequest{}, []string{"filter"}, nil))
		},
		"delete": func(w *world) { w.must(w.DeletePush(w.t.Context(), "t", "c")); w.push(sixteen) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.push(openapi.PushRequest{Filter: onlyKeys("a")})
				w.Close()
				w.Service = webhook.Start(slowSettings{w.engine}, w.options)
				time.AfterFunc(30*time.Second, func() { w.appendOfKeys("b0") })
				change(w)
				w.after(time.Millisecond)
				w.appendOfKeys("b1")
				w.outcomes("unknown delivered")
				w.sent("b1")
			})
		})
	}
}

func TestSeekStopsAPushWithManyRanges(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		var commits atomic.Int32
		w.steerCommits(func(ctx context.Context, u store.Unit) ([]store.Ack, error) {
			commits.Add(1)
			return w.engine.Commit(ctx, u)
		})

		w.refusesKeys(10*time.Millisecond, http.StatusRequestTimeout, "k0")
		w.appendKeyed(0, customers(4000, 2)...)
		w.push(sixteen)
		w.after(6 * time.Second)
		commits.Store(0)
		w.after(4 * time.Second)
		if ranges := w.position(0).Done.Len(); ranges < 800 || commits.Load() != 1 {
			t.Errorf("%d commits in four seconds have left %d ranges", commits.Load(), ranges)
		}

		w.seek(4000)
		w.after(300 * time.Millisecond)
		sent := w.times("k")
		w.after(5 * time.Second)
		if late := w.times("k") - sent; late > 0 {
			t.Errorf("%d requests after the seek", late)
		}
	})
}
