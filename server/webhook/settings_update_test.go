package webhook_test

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
)

// With the wrong key, an update would replace the encrypted secrets with none.
func TestUpdateNeedsTheKeyButAPauseDoesNot(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		ctx := w.t.Context()
		w.putPush(openapi.PushRequest{Secrets: []string{secret}})
		_, err := w.PutSource(ctx, "t",
			&openapi.SourceRequest{SourceSettings: openapi.SourceSettings{Preset: "stripe"}, Secrets: []string{secret}})
		w.must(err)
		w.options.Key = newKey(w.t, "b")
		w.restart()
		w.wantCode(w.UpdatePush(ctx, "t", "c", &openapi.UpdatePushRequest{URL: new("http://target.test/new")}, nil, nil),
			store.CodeInvalidArgument)
		w.wantCode(w.UpdateSource(ctx, "t", &openapi.UpdateSourceRequest{Secrets: []string{secret}}, nil),
			store.CodeInvalidArgument)

		w.must(w.UpdatePush(ctx, "t", "c", &openapi.UpdatePushRequest{Paused: new(true)}, nil, nil))
		if p := w.describePush(); !p.Paused || p.SecretCount != 1 {
			w.t.Errorf("got the push %+v, want it paused, with its secret kept", p)
		}
	})
}

func TestUpdateKeepsWhatAnotherGatewayHasJustChanged(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		ctx := w.t.Context()
		other := webhook.Start(&laggingGateway{engine: w.engine, changed: make(chan struct{})}, w.options)
		defer other.Close()
		_, err := other.PutPush(ctx, "t", "c", &openapi.PushRequest{URL: "http://target.test/"}, webhook.NewConsumer{})
		w.must(err)
		w.must(w.UpdatePush(ctx, "t", "c", &openapi.UpdatePushRequest{Secrets: []string{secret}}, nil, nil))
		w.must(other.UpdatePush(ctx, "t", "c", &openapi.UpdatePushRequest{MaxAttempts: new(3)}, nil, nil))
		if p := w.describePush(); p.SecretCount != 1 || p.MaxAttempts != 3 {
			w.t.Errorf("got the push %+v, want both changes: 1 secret and 3 attempts", p)
		}
	})
}

func TestOvertakenUpdateUndoesNothing(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		ctx, others := w.t.Context(), make(chan func() error, 1)
		slow := webhook.Start(overtakenGateway{&laggingGateway{engine: w.engine, changed: make(chan struct{})}, others},
			w.options)
		defer slow.Close()
		w.putPush(openapi.PushRequest{})
		change := &openapi.UpdatePushRequest{MaxAttempts: new(3)}
		others <- func() error {
			return w.UpdatePush(ctx, "t", "c", &openapi.UpdatePushRequest{Secrets: []string{secret}}, nil, nil)
		}
		w.must(slow.UpdatePush(ctx, "t", "c", change, nil, nil))
		if p := w.describePush(); p.SecretCount != 1 || p.MaxAttempts != 3 {
			w.t.Errorf("got the push %+v, want both changes: 1 secret and 3 attempts", p)
		}

		others <- func() error { return w.DeletePush(ctx, "t", "c") }
		w.wantCode(slow.UpdatePush(ctx, "t", "c", change, nil, nil), store.CodeUnknownPush)

		_, err := w.PutSource(ctx, "t",
			&openapi.SourceRequest{SourceSettings: openapi.SourceSettings{Preset: "stripe"}, Secrets: []string{secret}})
		w.must(err)
		others <- func() error { return w.DeleteSource(ctx, "t") }
		w.wantCode(slow.UpdateSource(ctx, "t", &openapi.UpdateSourceRequest{Secrets: []string{secret}}, nil),
			store.CodeUnknownSource)
	})
}
