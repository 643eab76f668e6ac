package webhook_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
)

// slowSettingsEngine is an engine whose writes of settings take a second, as if they went to a bucket. It counts what
// is read.
type slowSettingsEngine struct {
	*engine
	listed atomic.Int64
}

func (e *slowSettingsEngine) PutSetting(ctx context.Context, s store.Setting) error {
	time.Sleep(time.Second)
	return e.engine.PutSetting(ctx, s)
}

func (e *slowSettingsEngine) SettingsSince(ctx context.Context, version uint64) (store.SettingsUpdate, error) {
	u, err := e.engine.SettingsSince(ctx, version)
	e.listed.Add(int64(len(u.Settings)))
	return u, err
}

func (w *webhookEnv) useSlowSettings() *slowSettingsEngine {
	e := &slowSettingsEngine{engine: w.engine}
	w.Close()
	w.Service = webhook.Start(e, w.options)
	w.TrackOutages()
	return e
}

func TestSettingsDoNotWaitForEachOther(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		e := w.useSlowSettings()
		began := time.Now()
		var all sync.WaitGroup
		var created atomic.Int64
		for i := range 40 {
			topic := fmt.Sprint("s", i/2) // two race for each
			if i%2 == 0 {
				w.createTopic(topic, 1)
			}

			all.Go(func() {
				if err := w.tryPutPush(fmt.Sprint("c", i), openapi.PushRequest{}); err != nil {
					w.t.Error(err)
				}
			})

			all.Go(func() {
				isNew, err := w.PutSource(w.t.Context(), topic,
					&openapi.SourceRequest{SourceSettings: openapi.SourceSettings{Preset: "github"}, Secrets: []string{secret}})
				if err != nil {
					w.t.Error(err)
				} else if isNew {
					created.Add(1)
				}
			})
		}

		all.Wait()

		// One after the other, they would take over a hundred writes. How many of them overlap depends on the
		// scheduler.
		if took := time.Since(began); took > 10*time.Second {
			w.t.Errorf("storing the settings took %v, want at most 10s", took)
		}
		if created.Load() != 20 {
			w.t.Errorf("%d sources were reported as new, want 20", created.Load())
		}
		w.wantFindings("")
		before := e.listed.Load()
		w.putPush(openapi.PushRequest{})
		if n := e.listed.Load() - before; n < 2 || n > 4 { // an earlier change may not have been read yet
			w.t.Errorf("one more push, with its pause, made the service read %d settings, want 2 to 4", n)
		}
	})
}

func TestPushesSetAtOnceStayWithinTheLimit(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		t, _ := w.engine.Topic(w.t.Context(), "t")
		for i := range webhook.MaxPushes - 3 { // they cannot be decrypted, and so do little
			w.must(w.engine.PutSetting(w.t.Context(), store.Setting{
				Topic: "t", TopicID: t.ID, Name: fmt.Sprint("push/old", i), Value: []byte("{}"),
			}))
		}

		w.createTopic("u", 1)
		w.useSlowSettings()
		var all sync.WaitGroup
		var set atomic.Int64
		for i := range 10 {
			all.Go(func() {
				if _, err := w.PutPush(w.t.Context(), "u", fmt.Sprint("c", i),
					&openapi.PushRequest{URL: "http://target.test"}, webhook.NewConsumer{}); err == nil {
					set.Add(1)
				}
			})
		}

		all.Wait()
		if set.Load() != 3 {
			w.t.Errorf("%d pushes were stored, want the 3 that fit", set.Load())
		}
	})
}

// listOnlyEngine is an engine of another program, which can only list all of its settings.
type listOnlyEngine struct {
	store.Engine
	settings store.Settings
}

func (l listOnlyEngine) PutSetting(ctx context.Context, s store.Setting) error {
	return l.settings.PutSetting(ctx, s)
}

func (l listOnlyEngine) Settings(ctx context.Context) ([]store.Setting, <-chan struct{}, error) {
	return l.settings.Settings(ctx)
}

func TestEngineWithoutAFeed(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.Close()
		w.Service = webhook.Start(listOnlyEngine{w.engine, w.engine}, w.options)
		w.putSource(openapi.SourceSettings{Preset: "stripe"})
		_, err := w.deliver("stripe", "", `{"id":"e"}`)
		w.must(err)
		w.must(w.DeleteSource(w.t.Context(), "t"))
		_, err = w.deliver("stripe", "", `{"id":"e"}`)
		w.wantCode(err, store.CodeUnknownSource)
	})
}
