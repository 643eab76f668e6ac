package endtoend

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestProducersShowTellsAdministratorsTheOwner(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("sales", 1, openapi.TopicConfig{})
	admin := writeTempFile(t, g.createToken("--scope", "admin", "--name", "operator"))
	tenant := writeTempFile(t, g.createToken("--scope", "produce", "--name", "acme"))
	g.mustRunWithInput("sale\n", "produce", "sales", "--name", "importer", "--token-file", tenant)

	for tokenFile, wantOwner := range map[string]bool{admin: true, tenant: false} {
		code, stdout, stderr := g.runWithInput("", "producers", "show", "importer", "--token-file", tokenFile)
		if code != exitOK || stderr != "" || strings.Contains(stdout, "acme") != wantOwner {
			t.Errorf("got exit code %d, %q and %q; want success, with the owner: %t", code, stdout, stderr, wantOwner)
		}
	}
}
