package endtoend

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/producer"
)

// createToken creates a token in the server's data directory. If the server is running, createToken waits until the
// server accepts the token, which can take a second.
func (g *serverProcess) createToken(args ...string) string {
	g.tb.Helper()
	token := strings.TrimSpace(g.runOnDataDir(append([]string{"token", "create"}, args...)...))
	if g.running() {
		c := g.clientWithToken(token)
		eventually(g.tb, func() error { _, err := c.Limits(context.Background()); return err })
	}
	return token
}

// runOnDataDir runs a command on the server's data directory, whether or not the server is running, and returns its
// standard output.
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

// newServerWithAuth starts a server that requires tokens. Its client and its client commands use an admin token.
func newServerWithAuth(t *testing.T, flags ...string) *serverProcess {
	t.Helper()
	g := newUnstartedServer(t, flags...)
	g.startWithToken(g.createToken("--scope", "admin", "--name", "root"))
	return g
}

// startWithToken starts the server. Its client and its client commands use the token.
func (g *serverProcess) startWithToken(token string) {
	g.tb.Helper()
	g.options = []producer.ClientOption{producer.WithToken(token)}
	g.env = []string{tokenVariable + "=" + token}
	g.start()
}

// clientWithToken returns a client of the server that authenticates with token.
func (g *serverProcess) clientWithToken(token string) *producer.Client {
	g.tb.Helper()
	c, err := producer.NewClient(g.url, producer.WithToken(token))
	if err != nil {
		g.tb.Fatal(err)
	}
	g.tb.Cleanup(c.CloseIdleConnections)
	return c
}
