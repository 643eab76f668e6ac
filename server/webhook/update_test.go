package webhook_test

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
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
