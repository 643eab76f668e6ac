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
	withWebhookEnv(t, 4, func(w *webhookEnv) {
		const size = 300 << 10
		w.options.Memory = 4 * size // three quarters are for large records, and one URL may have half of that
		w.restart()

		var inFlight, peak atomic.Int32
		w.respondWith(func(_ http.ResponseWriter, r *received) {
			if r.URL.Path == "/hangs" {
				peak.Store(max(peak.Load(), inFlight.Add(1)))
				<-r.Context().Done()
				inFlight.Add(-1)
			}
		})

		for partition := range 4 {
			w.append(partition, strings.Repeat("x", size))
		}

		for _, name := range []string{"a", "b", "c"} {
			w.must(w.tryPutPush(name, openapi.PushRequest{URL: "http://target.test/hangs"}))
		}
		w.advance(time.Second)
		w.must(w.tryPutPush("healthy", openapi.PushRequest{}))
		w.advance(time.Second)
		healthy := slices.DeleteFunc(w.requests(), func(r received) bool { return r.URL.Path != "/healthy" })
		if peak.Load() != 1 {
			w.t.Errorf("got up to %d large records in flight to the hanging target, want 1", peak.Load())
		}
		if len(healthy) != 4 {
			w.t.Errorf("the healthy target got %d records, want 4", len(healthy))
		}

		_, err := w.Resend(w.t.Context(), "t", "a", openapi.ResendRequest{})
		w.wantCode(err, store.CodeOverloaded)
	})
}

// unavailableEngine fails as an engine does whose bucket is unreachable. Claims that are already waiting go on waiting.
type unavailableEngine struct {
	*engine
	unreachable atomic.Bool
}

func (e *unavailableEngine) refusal() error {
	if e.unreachable.Load() {
		return store.Errorf(store.CodeNotReady, "the bucket does not answer")
	}
	return nil
}

func (e *unavailableEngine) Claim(ctx context.Context, c store.Claim) ([]store.Lease, error) {
	if err := e.refusal(); err != nil {
		return nil, err
	}
	return e.engine.Claim(ctx, c)
}

func (e *unavailableEngine) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	if err := e.refusal(); err != nil {
		return nil, err
	}
	return e.engine.Commit(ctx, u)
}

func TestPushGoesOnRightAfterAnOutage(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		e := &unavailableEngine{engine: w.engine}
		w.Close()
		w.Service = webhook.Start(e, w.options)
		w.putPush(openapi.PushRequest{})
		w.append(0, "a")
		w.wantSent("a")

		e.unreachable.Store(true) // before the commit, and before the lease is given back
		w.advance(7 * time.Second)
		e.unreachable.Store(false)
		w.append(0, "b")
		w.advance(2 * time.Second)
		w.wantSent("a b")
	})
}

func TestPushSkipsNothingWhenItsConsumerIsLost(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.append(0, "a")
		latest := webhook.NewConsumer{Start: func() ([]int64, error) { return []int64{1}, nil }}
		_, err := w.PutPush(w.t.Context(), "t", "c", &openapi.PushRequest{URL: "http://target.test/"}, latest)
		w.must(err)
		w.Close()
		w.must(w.engine.DeleteConsumer(w.t.Context(), "t", "c", ""))
		w.append(0, "b")
		w.restart()
		w.wantSent("a b")
	})
}
