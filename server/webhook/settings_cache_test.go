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

// distant is an engine whose writes of settings take a second, as if they went to a bucket. It counts what is read.
type distant struct {
	*engine
	listed atomic.Int64
}

func (e *distant) PutSetting(ctx context.Context, s store.Setting) error {
	time.Sleep(time.Second)
	return e.engine.PutSetting(ctx, s)
}

func (e *distant) SettingsSince(ctx context.Context, version uint64) (store.SettingsUpdate, error) {
	u, err := e.engine.SettingsSince(ctx, version)
	e.listed.Add(int64(len(u.Settings)))
	return u, err
}

func (w *world) overDistantEngine() *distant {
	e := &distant{engine: w.engine}
	w.Close()
	w.Service = webhook.Start(e, w.options)
	w.TrackOutages()
	return e
}

func TestSettingsDoNotWaitForEachOther(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		e := w.overDistantEngine()
		began := time.Now()
		var all sync.WaitGroup
		var created atomic.Int64
		for i := range 40 {
			topic := fmt.Sprint("s", i/2) // two race for each
			if i%2 == 0 {
				w.topic(topic, 1)
			}

			all.Go(func() {
				if err := w.tryPush(fmt.Sprint("c", i), openapi.PushRequest{}); err != nil {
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

		// One after the other, they would take over a hundred writes. How many of them meet depends on the scheduler.
		if took := time.Since(began); took > 10*time.Second || created.Load() != 20 {
			w.t.Errorf("it took as long as %v writes, and %d sources were new", took.Seconds(), created.Load())
		}
		w.finds("")
		before := e.listed.Load()
		w.push(openapi.PushRequest{})
		if n := e.listed.Load() - before; n < 2 || n > 4 { // an earlier change may not have been read yet
			w.t.Errorf("one more push, with its pause, made the service read %d settings", n)
		}
	})
}

func TestPushesSetAtOnceStayWithinTheLimit(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		t, _ := w.engine.Topic(w.t.Context(), "t")
		for i := range webhook.MaxPushes - 3 { // they do not open, and so do little
			w.must(w.engine.PutSetting(w.t.Context(), store.Setting{
				Topic: "t", TopicID: t.ID, Name: fmt.Sprint("push/old", i), Value: []byte("{}"),
			}))
		}

		w.topic("u", 1)
		w.overDistantEngine()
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

		if all.Wait(); set.Load() != 3 {
			w.t.Errorf("%d were set, where 3 fit", set.Load())
		}
	})
}

// listing is an engine of another program, which can only list all of its settings.
type listing struct {
	store.Engine
	settings store.Settings
}

func (l listing) PutSetting(ctx context.Context, s store.Setting) error {
	return l.settings.PutSetting(ctx, s)
}

func (l listing) Settings(ctx context.Context) ([]store.Setting, <-chan struct{}, error) {
	return l.settings.Settings(ctx)
}

func TestEngineWithoutAFeed(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.Close()
		w.Service = webhook.Start(listing{w.engine, w.engine}, w.options)
		w.source(openapi.SourceSettings{Preset: "stripe"})
		_, err := w.deliver("stripe", "", `{"id":"e"}`)
		w.must(err)
		w.must(w.DeleteSource(w.t.Context(), "t"))
		_, err = w.deliver("stripe", "", `{"id":"e"}`)
		w.coded(err, store.CodeUnknownSource)
	})
}
