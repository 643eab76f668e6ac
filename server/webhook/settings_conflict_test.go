package webhook_test

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
)

// overtakenGateway lets another gateway's change arrive just before its next conditional write.
type overtakenGateway struct {
	*laggingGateway
	others chan func() error
}

func (g overtakenGateway) SwapSetting(ctx context.Context, s store.Setting, old []byte) (bool, error) {
	if len(g.others) > 0 {
		if err := (<-g.others)(); err != nil {
			return false, err
		}
	}
	all, _, _ := g.Settings(ctx)
	if !slices.ContainsFunc(all, func(now store.Setting) bool { return now.Name == s.Name && bytes.Equal(now.Value, old) }) {
		return false, g.PutSetting(ctx, store.Setting{Topic: s.Topic, TopicID: s.TopicID, Name: "none"}) // to catch up
	}
	return true, g.PutSetting(ctx, s)
}

func TestOvertakenUpdateUndoesNothing(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		ctx, others := w.t.Context(), make(chan func() error, 1)
		slow := webhook.Start(overtakenGateway{&laggingGateway{engine: w.engine, changed: make(chan struct{})}, others}, w.options)
		defer slow.Close()
		w.push(openapi.PushRequest{})
		change := &openapi.UpdatePushRequest{MaxAttempts: new(3)}
		others <- func() error {
			return w.UpdatePush(ctx, "t", "c", &openapi.UpdatePushRequest{Secrets: []string{secret}}, nil, nil)
		}
		w.must(slow.UpdatePush(ctx, "t", "c", change, nil, nil))
		if p := w.shown(); p.SecretCount != 1 || p.MaxAttempts != 3 {
			w.t.Errorf("%+v", p)
		}
		others <- func() error { return w.DeletePush(ctx, "t", "c") }
		w.coded(slow.UpdatePush(ctx, "t", "c", change, nil, nil), store.CodeUnknownPush)

		_, err := w.PutSource(ctx, "t", &openapi.SourceRequest{SourceSettings: openapi.SourceSettings{Preset: "stripe"}, Secrets: []string{secret}})
		w.must(err)
		others <- func() error { return w.DeleteSource(ctx, "t") }
		w.coded(slow.UpdateSource(ctx, "t", &openapi.UpdateSourceRequest{Secrets: []string{secret}}, nil), store.CodeUnknownSource)
	})
}
