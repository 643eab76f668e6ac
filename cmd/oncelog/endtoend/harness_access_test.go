package endtoend

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/producer"
)

// token makes a token for the server's directory. If the server runs, it has read it.
func (g *serverProcess) token(args ...string) string {
	g.tb.Helper()
	token := strings.TrimSpace(g.admin(append([]string{"token", "create"}, args...)...))
	if g.running() {
		c := g.as(token)
		eventually(g.tb, func() error { _, err := c.Limits(context.Background()); return err })
	}
	return token
}

// admin runs a command on the server's directory, whether or not the server runs.
func (g *serverProcess) admin(args ...string) string {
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

// newLockedServer starts a server that requires tokens. Its client and its client commands
// have a token that may do everything.
func newLockedServer(t *testing.T, flags ...string) *serverProcess {
	t.Helper()
	g := unstarted(t, flags...)
	root := g.token("--scope", "admin", "--name", "root")
	g.options = []producer.ClientOption{producer.WithToken(root)}
	g.env = []string{tokenVariable + "=" + root}
	g.start()
	return g
}

// as is a client of the server with a token.
func (g *serverProcess) as(token string) *producer.Client {
	g.tb.Helper()
	c, err := producer.NewClient(g.url, producer.WithToken(token))
	if err != nil {
		g.tb.Fatal(err)
	}
	g.tb.Cleanup(c.CloseIdleConnections)
	return c
}
