package webhook_test

import (
	"context"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
)

// With the wrong key, an update would replace the sealed secrets with none.
func TestUpdateNeedsTheKeyButAPauseDoesNot(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		ctx := w.t.Context()
		w.push(openapi.PushRequest{Secrets: []string{secret}})
		_, err := w.PutSource(ctx, "t", &openapi.SourceRequest{SourceSettings: openapi.SourceSettings{Preset: "stripe"}, Secrets: []string{secret}})
		w.must(err)
		w.options.Key = newKey(w.t, "b")
		w.restart()
		w.coded(w.UpdatePush(ctx, "t", "c", &openapi.UpdatePushRequest{URL: new("http://target.test/new")}, nil, nil), store.CodeInvalidArgument)
		w.coded(w.UpdateSource(ctx, "t", &openapi.UpdateSourceRequest{Secrets: []string{secret}}, nil), store.CodeInvalidArgument)
		w.must(w.UpdatePush(ctx, "t", "c", &openapi.UpdatePushRequest{Paused: new(true)}, nil, nil))
		if p := w.shown(); !p.Paused || p.SecretCount != 1 {
			w.t.Errorf("%+v", p)
		}
	})
}

// laggingGateway hears of other gateways' settings only when it writes one itself.
type laggingGateway struct {
	*engine
	known   []store.Setting
	changed chan struct{}
}

func (*laggingGateway) ClusterID() string { return "cluster" }

func (*laggingGateway) OffsetAt(context.Context, store.Partition, time.Time) (int64, error) {
	return 0, nil
}

func (g *laggingGateway) SettingsSince(context.Context, uint64) (u store.SettingsUpdate, _ error) {
	g.change(func() { u = store.SettingsUpdate{Settings: g.known, Whole: true, Changed: g.changed} })
	return u, nil
}

func (g *laggingGateway) PutSetting(ctx context.Context, s store.Setting) error {
	if err := g.engine.PutSetting(ctx, s); err != nil {
		return err
	}
	all, _, err := g.Settings(ctx)
	g.change(func() {
		close(g.changed)
		g.known, g.changed = all, make(chan struct{})
	})
	return err
}

func TestUpdateKeepsWhatAnotherGatewayHasJustChanged(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		ctx := w.t.Context()
		other := webhook.Start(&laggingGateway{engine: w.engine, changed: make(chan struct{})}, w.options)
		defer other.Close()
		_, err := other.PutPush(ctx, "t", "c", &openapi.PushRequest{URL: "http://target.test/"}, webhook.NewConsumer{})
		w.must(err)
		w.must(w.UpdatePush(ctx, "t", "c", &openapi.UpdatePushRequest{Secrets: []string{secret}}, nil, nil))
		w.must(other.UpdatePush(ctx, "t", "c", &openapi.UpdatePushRequest{MaxAttempts: new(3)}, nil, nil))
		if p := w.shown(); p.SecretCount != 1 || p.MaxAttempts != 3 {
			w.t.Errorf("%+v", p)
		}
	})
}
