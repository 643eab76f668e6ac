package endtoend

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/producer"
)

// createToken makes a token for the server's directory. If the server runs, it has read it.
func (g *serverProcess) createToken(args ...string) string {
	g.tb.Helper()
	token := strings.TrimSpace(g.runOnDataDir(append([]string{"token", "create"}, args...)...))
	if g.running() {
		c := g.clientWithToken(token)
		eventually(g.tb, func() error { _, err := c.Limits(context.Background()); return err })
	}
	return token
}

// runOnDataDir runs a command on the server's directory, whether or not the server runs.
func (g *serverProcess) runOnDataDir(args ...string) string {
	g.tb.Helper()
	cmd := exec.Command("oncelog", append(args, "--data", g.data)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		g.tb.Fatalf("oncelog %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	return string(out)
}

// newServerWithAuth starts a server that requires tokens. Its client and its client commands
// have a token that may do everything.
func newServerWithAuth(t *testing.T, flags ...string) *serverProcess {
	t.Helper()
	g := newUnstartedServer(t, flags...)
	root := g.createToken("--scope", "admin", "--name", "root")
	g.options = []producer.ClientOption{producer.WithToken(root)}
	g.env = []string{tokenVariable + "=" + root}
	g.start()
	return g
}

// clientWithToken is a client of the server with a token.
func (g *serverProcess) clientWithToken(token string) *producer.Client {
	g.tb.Helper()
	c, err := producer.NewClient(g.url, producer.WithToken(token))
	if err != nil {
		g.tb.Fatal(err)
	}
	g.tb.Cleanup(c.CloseIdleConnections)
	return c
}
