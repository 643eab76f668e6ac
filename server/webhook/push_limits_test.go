package webhook_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
)

func TestPushesWaitForMemory(t *testing.T) {
	inWorld(t, 4, func(w *world) {
		const size = 300 << 10
		w.options.Memory = 4 * size // three quarters are for large records, and one URL may have half of that
		w.restart()

		var underWay, most atomic.Int32
		w.answers(func(_ http.ResponseWriter, r *received) {
			if r.URL.Path == "/hangs" {
				most.Store(max(most.Load(), underWay.Add(1)))
				<-r.Context().Done()
				underWay.Add(-1)
			}
		})

		for partition := range 4 {
			w.append(partition, strings.Repeat("x", size))
		}

		for _, name := range []string{"a", "b", "c"} {
			w.must(w.tryPush(name, openapi.PushRequest{URL: "http://target.test/hangs"}))
		}
		w.after(time.Second)
		w.must(w.tryPush("healthy", openapi.PushRequest{}))
		w.after(time.Second)
		healthy := slices.DeleteFunc(w.requests(), func(r received) bool { return r.URL.Path != "/healthy" })
		if most.Load() != 1 || len(healthy) != 4 {
			w.t.Errorf("%d large records wait for one target, and another has got %d of 4", most.Load(), len(healthy))
		}

		_, err := w.Resend(w.t.Context(), "t", "a", openapi.ResendRequest{})
		w.coded(err, store.CodeOverloaded)
	})
}

// awayEngine fails as an engine does whose bucket is away. Claims that are already waiting go on waiting.
type awayEngine struct {
	*engine
	away atomic.Bool
}

func (e *awayEngine) refusal() error {
	if e.away.Load() {
		return store.Errorf(store.CodeNotReady, "the bucket does not answer")
	}
	return nil
}

func (e *awayEngine) Claim(ctx context.Context, c store.Claim) ([]store.Lease, error) {
	if err := e.refusal(); err != nil {
		return nil, err
	}
	return e.engine.Claim(ctx, c)
}

func (e *awayEngine) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	if err := e.refusal(); err != nil {
		return nil, err
	}
	return e.engine.Commit(ctx, u)
}

func TestPushGoesOnRightAfterAnOutage(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		e := &awayEngine{engine: w.engine}
		w.Close()
		w.Service = webhook.Start(e, w.options)
		w.push(openapi.PushRequest{})
		w.append(0, "a")
		w.sent("a")
		e.away.Store(true) // before the commit, and before the lease is given back
		w.after(7 * time.Second)
		e.away.Store(false)
		w.append(0, "b")
		w.after(2 * time.Second)
		w.sent("a b")
	})
}

func TestPushSkipsNothingWhenItsConsumerIsLost(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.append(0, "a")
		latest := webhook.NewConsumer{Start: func() ([]int64, error) { return []int64{1}, nil }}
		_, err := w.PutPush(w.t.Context(), "t", "c", &openapi.PushRequest{URL: "http://target.test/"}, latest)
		w.must(err)
		w.Close()
		w.must(w.engine.DeleteConsumer(w.t.Context(), "t", "c", ""))
		w.append(0, "b")
		w.restart()
		w.sent("a b")
	})
}
