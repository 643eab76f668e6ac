package webhook_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/observe"
	"github.com/oncelog/oncelog/store/reorder"
	"github.com/oncelog/oncelog/store/replica"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

func TestPushesShareWritesToTheBucketAndReachAStandby(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		ctx, objects := w.t.Context(), bucket.NewMemory()
		var writes atomic.Int64
		counted := objects.Via(func(_ context.Context, r bucket.Request, do func() error) error {
			if r.Method == "Create" {
				writes.Add(1)
			}
			return do()
		})
		o := replica.Options{
			Every:  100 * time.Millisecond,
			Engine: bolt.Options{DiskReserve: -1},
			Decorate: func(s *bolt.Store) store.Engine {
				return observe.New(reorder.New(s, 0), slog.New(slog.DiscardHandler), "")
			},
		}

		w.must(replica.Init(ctx, objects, "", o))
		writer, err := replica.New(counted, w.t.TempDir(), o).Lead(ctx)
		w.must(err)
		defer writer.Close()
		_, err = writer.CreateTopic(ctx, "t", 1, store.DefaultConfig())
		w.must(err)
		w.Close()
		w.Service = webhook.Start(writer, w.options)
		defer w.Close()

		o.TakeOverAfter = replica.Never
		standby := replica.New(objects, w.t.TempDir(), o)
		following, stop := context.WithCancel(ctx)
		var all, stopped sync.WaitGroup
		defer stopped.Wait()
		defer stop()
		stopped.Go(func() { _, _ = standby.Lead(following) })

		before := writes.Load()
		for i := range 40 {
			all.Go(func() {
				if err := w.tryPutPush(fmt.Sprint("c", i), openapi.PushRequest{}); err != nil {
					w.t.Error(err)
				}
			})
		}
		all.Wait()
		n := writes.Load() - before
		w.t.Logf("%d writes", n)
		if n > 8 {
			w.t.Errorf("got %d writes to the bucket for 40 pushes, want at most 8", n)
		}

		w.advance(5 * time.Second)
		followed := standby.ReplicaStatus()
		found := new(webhook.Standby).Findings(ctx, newKey(w.t, "b"), &followed)
		if len(followed.Settings) != 80 {
			w.t.Errorf("the standby has %d settings, want 80", len(followed.Settings))
		}
		if len(found) != 1 || found[0].Times != 40 {
			w.t.Errorf("a standby with the wrong key has the findings %+v, want one that counts 40", found)
		}
	})
}
