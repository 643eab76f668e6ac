package endtoend

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// relayProcess is an `oncelog relay` process that can be killed and started again. It is killed when the test ends.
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
	eventually(r.tb, func() error { return errorUnless(!r.running(), "the relay has not exited") })
	return r.cmd.ProcessState.ExitCode()
}

func (r *relayProcess) output() string {
	text, _ := os.ReadFile(r.log) // an empty text fails the test that needs it
	return string(text)
}

func (r *relayProcess) awaitOutput(text string) {
	r.tb.Helper()
	eventually(r.tb, func() error {
		return errorUnless(strings.Contains(r.output(), text), "the relay has not printed %q", text)
	})
}

// wantFailure waits for the relay to stop by itself, with the text in its output.
func (r *relayProcess) wantFailure(text string) {
	r.tb.Helper()
	if code := r.exitCode(); code != exitFailure || !strings.Contains(r.output(), text) {
		r.tb.Fatalf("the relay's exit code is %d, want %d and the message %q", code, exitFailure, text)
	}
}

// runAdvice runs the last command of a kind, such as "topic erase", that the relay has printed. It returns the output.
func (r *relayProcess) runAdvice(kind string) string {
	r.tb.Helper()
	commands := regexp.MustCompile(`: oncelog (`+kind+` .*)`).FindAllStringSubmatch(r.output(), -1)
	if len(commands) == 0 {
		r.tb.Fatalf("the relay has printed no command %q", kind)
	}

	var out, failure strings.Builder
	command := commands[len(commands)-1][1]
	if code := runCommand(r.tb.Context(), strings.Fields(command), strings.NewReader(""), &out, &failure); code != exitOK {
		r.tb.Fatalf("oncelog %s exits with %d, want 0: %s", command, code, &failure)
	}
	return out.String()
}

// awaitValues waits until `oncelog consume` prints exactly want.
func (g *serverProcess) awaitValues(topic, want string) {
	g.tb.Helper()
	eventually(g.tb, func() error {
		got := g.oncelog("consume", topic)
		return errorUnless(got == want, "topic %s has %q, want %q", topic, got, want)
	})
}
