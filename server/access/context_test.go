package access_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
)

// TestRightsAsContext: work without a request ends with its caller's access, before the reload returns, and engines
// learn of it even where they have detached themselves from the context.
func TestRightsAsContext(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	alice, bob := e.caller(bearer(e.token(produce("alice")))), e.caller(bearer(e.token(produce("bob"))))
	hers, done := alice.Bind(t.Context())
	defer done()

	his, release := bob.Bind(t.Context())
	unit := store.Behalf(context.WithoutCancel(hers))
	if unit.Principal != "alice" || unit.StillMay() != nil {
		t.Fatalf("the engine sees %q: %v", unit.Principal, unit.StillMay())
	}

	e.revoke("alice")
	late, done := alice.Bind(t.Context())
	defer done()

	for _, ctx := range []context.Context{hers, late} {
		if !errors.Is(context.Cause(ctx), access.ErrEnded) || store.Behalf(ctx).StillMay() == nil {
			t.Errorf("after the revocation: %v", context.Cause(ctx))
		}
	}
	if his.Err() != nil {
		t.Error("another caller's work has ended too")
	}
	if release(); his.Err() == nil {
		t.Error("the context outlives its work")
	}
}

func TestNamesOfWebhooksAreReserved(t *testing.T) {
	t.Parallel()
	file := access.File{Path: t.TempDir() + "/access.json"}
	_, _, err := file.CreateToken(produce(access.HookPrefix+"payments"), newFile(t).now())
	if err == nil || !strings.Contains(err.Error(), "webhooks") {
		t.Errorf("a token for hook:payments: %v", err)
	}
}
