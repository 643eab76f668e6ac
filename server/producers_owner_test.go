package server_test

import (
	"fmt"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestOnlyAdministratorsSeeTheOwnerOfAName(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t)
	tenant := e.token(t, "acme", "produce")
	claimed := decodeBody[openapi.Producer](e.doJSON("PUT", "/producers/importer", "", tenant).wantStatus(201))
	byID := fmt.Sprintf("/producers/%d?owner=true", claimed.PID)

	for _, c := range []struct{ path, want string }{
		{"/producers/importer?owner=true", "acme"},
		{byID, "acme"},
		{"/producers/importer", ""},
		{fmt.Sprintf("/producers/%d?owner=true", e.newPID(tenant)), ""},
	} {
		if got := decodeBody[openapi.Producer](e.doJSON("GET", c.path, "", e.root).wantStatus(200)).Owner; got != c.want {
			t.Errorf("%s has the owner %q, want %q", c.path, got, c.want)
		}
	}

	for _, other := range []string{e.token(t, "reader", "consume"), e.token(t, "globex", "admin", "globex.")} {
		e.doJSON("GET", byID, "", other).wantProblem("forbidden")
	}
}
