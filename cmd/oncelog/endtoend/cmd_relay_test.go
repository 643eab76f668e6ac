package endtoend

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// A relayProcess is an `oncelog relay` that can be killed and started again. It ends with the test.
type relayProcess struct {
	tb     testing.TB
	args   []string
	env    []string
	log    string // the file with the output of all its runs
	cmd    *exec.Cmd
	exited chan struct{}
}

// startRelay runs oncelog with args, which begin with "relay", and with env added to its variables.
func startRelay(tb testing.TB, env []string, args ...string) *relayProcess {
	tb.Helper()
	r := &relayProcess{tb: tb, args: args, env: env, log: filepath.Join(tb.TempDir(), "relay.log")}
	r.start()

	tb.Cleanup(func() {
		r.kill()
		if tb.Failed() {
			tb.Logf("oncelog %s has printed:\n%s", strings.Join(args, " "), r.output())
		}
	})
	return r
}

func (r *relayProcess) start() {
	r.tb.Helper()
	log, err := os.OpenFile(r.log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		r.tb.Fatal(err)
	}
	defer log.Close()

	cmd, exited := exec.Command("oncelog", r.args...), make(chan struct{})
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), r.env...), log, log
	if err := cmd.Start(); err != nil {
		r.tb.Fatal(err)
	}

	r.cmd, r.exited = cmd, exited
	go func() {
		_ = cmd.Wait() // tests look at the exit code
		close(exited)
	}()
}

func (r *relayProcess) kill() {
	_ = r.cmd.Process.Kill() // it may have ended already
	<-r.exited
}

func (r *relayProcess) running() bool {
	select {
	case <-r.exited:
		return false
	default:
		return true
	}
}

// exitCode waits for the relay to end.
func (r *relayProcess) exitCode() int {
	r.tb.Helper()
	eventually(r.tb, func() error { return unless(!r.running(), "the relay does not end") })
	return r.cmd.ProcessState.ExitCode()
}

func (r *relayProcess) output() string {
	text, _ := os.ReadFile(r.log) // an empty text fails the test that needs it
	return string(text)
}

func (r *relayProcess) awaitOutput(text string) {
	r.tb.Helper()
	eventually(r.tb, func() error { return unless(strings.Contains(r.output(), text), "the relay does not print %q", text) })
}

// awaitValues waits until `oncelog consume` prints exactly want.
func (g *serverProcess) awaitValues(topic, want string) {
	g.tb.Helper()
	eventually(g.tb, func() error {
		got := g.oncelog("consume", topic)
		return unless(got == want, "topic %s has %q, want %q", topic, got, want)
	})
}

func TestRelayNeedsOnlyTheScopesOfItsHelp(t *testing.T) {
	t.Parallel()
	source, target := newLockedServer(t), newLockedServer(t)
	appendText := func(topic, text string) {
		_, err := source.client.Append(t.Context(), topic, 0, openapi.AppendRequest{Records: []openapi.AppendRecord{{ValueText: &text}}})
		must(t, err)
	}
	for _, topic := range []string{"orders", "refunds"} {
		source.createTopic(topic, 1, openapi.TopicConfig{})
		appendText(topic, "of "+topic)
	}
	env := []string{tokenVariable + "=" + source.token("--scope", "consume", "--name", "relay")}
	targetToken := fileWith(t, target.token("--scope", "produce", "--name", "relay"))
	args := []string{"relay", source.url, target.url, "orders", "refunds", "--name", "front", "--to-token-file", targetToken}

	refused := startRelay(t, env, args...)
	if code := refused.exitCode(); code != exitFailure || !strings.Contains(refused.output(), "cannot create topic orders") {
		t.Fatalf("without the topics, the exit code is %d, want %d and the advice to create them", code, exitFailure)
	}

	target.createTopic("orders", 1, openapi.TopicConfig{})
	target.createTopic("refunds", 1, openapi.TopicConfig{})
	first := startRelay(t, env, args...)
	target.awaitValues("orders", "of orders\n")
	target.awaitValues("refunds", "of refunds\n")

	// To learn that it was fenced, a relay must be allowed to describe its name.
	startRelay(t, env, args...).awaitOutput("relaying")
	appendText("orders", "more")
	if code := first.exitCode(); code != exitFailure || !strings.Contains(first.output(), "fenced") {
		t.Errorf("the first relay's exit code is %d, want %d and a message that it was fenced", code, exitFailure)
	}
}

func TestRelayRefusesBadNames(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)

	for _, flags := range [][]string{{}, {"--name", "a/b"}, {"--name", strings.Repeat("x", 244)}} {
		r := startRelay(t, nil, append([]string{"relay", g.url, g.url, "orders"}, flags...)...)
		if code := r.exitCode(); code != exitUsage || !strings.Contains(r.output(), "--name") {
			t.Errorf("%q: the exit code is %d, want %d and a message about --name", flags, code, exitUsage)
		}
	}
}

func TestEraseNamesRelayedTopics(t *testing.T) {
	t.Parallel()
	source, target := newServerProcess(t, "--auto-create-topics", "1"), newServerProcess(t)
	source.appendTexts("relayed", "anna")
	source.appendTexts("local", "anna")
	startRelay(t, nil, "relay", source.url, target.url, "relayed", "--name", "front").awaitOutput("relaying")

	said := source.eraseAt("--contains", "anna", "--dry-run")

	if strings.Count(said, "oncelog relay") != 1 || !strings.Contains(said, "relayed has the consumer relay-front") {
		t.Errorf("erase says %q, want one warning about the topic relayed", said)
	}
}
