package access_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
)

// Work without a request ends with its caller's access, before the reload returns. Engines learn of that even if they
// have detached themselves from the context.
func TestRightsAsContext(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	alice := e.authenticate(bearer(e.createToken(produceGrant("alice"))))
	bob := e.authenticate(bearer(e.createToken(produceGrant("bob"))))
	aliceCtx, done := alice.Bind(t.Context())
	defer done()

	bobCtx, release := bob.Bind(t.Context())
	unit := store.Behalf(context.WithoutCancel(aliceCtx))
	if unit.Principal != "alice" || unit.StillMay() != nil {
		t.Fatalf("the engine sees the principal %q with the error %v, want alice and no error",
			unit.Principal, unit.StillMay())
	}

	e.revoke("alice")
	late, done := alice.Bind(t.Context())
	defer done()

	for _, ctx := range []context.Context{aliceCtx, late} {
		if !errors.Is(context.Cause(ctx), access.ErrEnded) || store.Behalf(ctx).StillMay() == nil {
			t.Errorf("after the revocation, the cause is %v and StillMay = %v, want ErrEnded and an error",
				context.Cause(ctx), store.Behalf(ctx).StillMay())
		}
	}
	if bobCtx.Err() != nil {
		t.Errorf("bob's context ended with %v, want it unaffected by alice's revocation", bobCtx.Err())
	}
	release()
	if bobCtx.Err() == nil {
		t.Error("the context is active after its release, want it cancelled")
	}
}

func TestNamesOfWebhooksAreReserved(t *testing.T) {
	t.Parallel()
	file := access.File{Path: t.TempDir() + "/access.json"}
	_, _, err := file.CreateToken(produceGrant(access.HookPrefix+"payments"), newUnstartedEnv(t).now())
	if err == nil || !strings.Contains(err.Error(), "webhooks") {
		t.Errorf("CreateToken for hook:payments = %v, want an error that mentions webhooks", err)
	}
}

// An engine may finish the write of a client that has disconnected, but not once its token is revoked.
func TestEngineTellsADisconnectFromALaterRevocation(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	request, disconnect := context.WithCancel(t.Context())
	ctx, done := e.authenticate(bearer(e.createToken(produceGrant("alice")))).Bind(request)
	defer done()

	disconnect()
	<-ctx.Done()
	if err := store.Behalf(ctx).StillMay(); err != context.Canceled { //nolint:errorlint // it must not be wrapped
		t.Errorf("after the disconnect, StillMay = %v, want exactly context.Canceled", err)
	}

	e.revoke("alice")
	if err := store.Behalf(ctx).StillMay(); !errors.Is(err, access.ErrEnded) {
		t.Errorf("after the revocation, StillMay = %v, want ErrEnded", err)
	}
}
