package endtoend

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestImportIsStoredOnceWhicheverTokenRunsIt(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	runImport := func(flags ...string) {
		g.mustRunWithInput(`{"id":"o1"}`+"\n", append([]string{"produce", "t", "--idempotency-key-from", "each:/id"}, flags...)...)
	}
	runImport()

	for _, c := range []struct {
		flags []string
		want  int64
	}{
		{[]string{"--name", "shop"}, 1},
		{nil, 1},
		{[]string{"--name", "acme", "--own-keys"}, 2},
		{[]string{"--name", "acme"}, 2},
	} {
		token := g.createToken(append(c.flags, "--scope", "admin")...)
		g.client = g.clientWithToken(token)

		runImport("--token-file", writeTempFile(t, token))
		if got := g.countRecords("t", 1); got != c.want {
			t.Errorf("after a run with a token of %q, the topic has %d records, want %d", c.flags, got, c.want)
		}
	}
}
