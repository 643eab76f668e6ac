package endtoend

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// commandProcess is a client command that is under way.
type commandProcess struct {
	tb         testing.TB
	cmd        *exec.Cmd
	in         io.WriteCloser
	stdoutPipe io.ReadCloser // standard output
	out        *bufio.Reader
	stderr     syncBuffer
}

// syncBuffer is what a process has written so far.
type syncBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *syncBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *syncBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// startCommand starts a client command against the server.
func (g *serverProcess) startCommand(args ...string) *commandProcess {
	g.tb.Helper()
	c := &commandProcess{tb: g.tb, cmd: exec.Command("oncelog", args...)}
	c.cmd.Env = append(append(os.Environ(), "ONCELOG_URL="+g.url), g.env...)
	c.cmd.Stderr = &c.stderr
	var err error
	if c.in, err = c.cmd.StdinPipe(); err != nil {
		g.tb.Fatal(err)
	}
	if c.stdoutPipe, err = c.cmd.StdoutPipe(); err != nil {
		g.tb.Fatal(err)
	}

	c.out = bufio.NewReader(c.stdoutPipe)
	if err := c.cmd.Start(); err != nil {
		g.tb.Fatal(err)
	}
	g.tb.Cleanup(func() { c.cmd.Process.Kill() }) //nolint:errcheck // it has ended, mostly
	return c
}

// wait expects the command to end with a code and returns its standard error.
func (c *commandProcess) wait(code int) string {
	c.tb.Helper()
	c.in.Close()
	c.cmd.Wait() //nolint:errcheck // the code says it
	if got := c.cmd.ProcessState.ExitCode(); got != code {
		c.tb.Errorf("%v ended with code %d, not %d\n%s", c.cmd.Args, got, code, &c.stderr)
	}
	return c.stderr.String()
}

func (c *commandProcess) wantLine(want string) {
	c.tb.Helper()
	late := time.AfterFunc(startTimeout, func() { c.stdoutPipe.Close() })
	defer late.Stop()
	got, err := c.out.ReadString('\n')
	if err != nil || got != want+"\n" {
		c.tb.Fatalf("got %q where %q was to be: %v", got, want, err)
	}
}

// awaitStderr waits until the command has said something on standard error.
func (c *commandProcess) awaitStderr(words string) {
	c.tb.Helper()
	eventually(c.tb, func() error {
		return errorUnless(strings.Contains(c.stderr.String(), words), "%v has not said %q, but %q", c.cmd.Args, words, &c.stderr)
	})
}

// interrupt ends the command as Ctrl+C does and returns its standard error.
func (c *commandProcess) interrupt(code int) string {
	c.tb.Helper()
	if err := c.cmd.Process.Signal(syscall.SIGINT); err != nil {
		c.tb.Fatal(err)
	}
	return c.wait(code)
}

// oncelog runs a client command against the server and returns what it prints.
func (g *serverProcess) oncelog(args ...string) string {
	g.tb.Helper()
	cmd := exec.Command("oncelog", args...)
	cmd.Env = append(append(os.Environ(), "ONCELOG_URL="+g.url), g.env...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		g.tb.Fatalf("oncelog %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	return string(out)
}

// wantExit runs a command in a process of its own, and expects an exit code and some words on standard error.
func wantExit(t *testing.T, code int, says string, args ...string) {
	t.Helper()
	wantExitWithEnv(t, nil, code, says, args...)
}

// wantExitWithEnv is wantExit with more variables, and returns standard error. The machine's own credentials stay out.
func wantExitWithEnv(t *testing.T, env []string, code int, says string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, plainBinary(t), args...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), regexp.MustCompile(`^(AWS|AZURE|GOOGLE)_`).MatchString), env...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	err := cmd.Run()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(stderr.String(), says) {
		t.Fatalf("oncelog %s: %v, want exit code %d and %q\n%s", strings.Join(args, " "), err, code, says, &stderr)
	}

	if _, message, _ := strings.Cut(stderr.String(), "oncelog: "); code != exitOK {
		t.Logf("exit code %d: %s", code, message)
	}
	return stderr.String()
}

// runWithInput runs a client command in this process, with the given input.
func (g *serverProcess) runWithInput(input string, args ...string) (code int, stdout, stderr string) {
	var out, said bytes.Buffer
	code = runCommand(g.tb.Context(), append(args, "--url", g.url), strings.NewReader(input), &out, &said)
	return code, out.String(), said.String()
}

// mustRunWithInput is pipe for a command that must succeed.
func (g *serverProcess) mustRunWithInput(input string, args ...string) string {
	g.tb.Helper()
	code, out, said := g.runWithInput(input, args...)
	if code != exitOK {
		g.tb.Fatalf("%v ended with code %d: %s", args, code, said)
	}
	return out
}

// wantOutputMatches runs a command, and expects its exit code and a match for each pattern in what it prints.
func (g *serverProcess) wantOutputMatches(wantCode int, line string, patterns ...string) {
	g.tb.Helper()
	code, out, said := g.runWithInput("", strings.Fields(line)...)
	for _, pattern := range patterns {
		if code != wantCode || !regexp.MustCompile(pattern).MatchString(said+out) {
			g.tb.Errorf("%s: exit %d, and no %s in:\n%s%s", line, code, pattern, said, out)
		}
	}
}

// wantOutputContains runs a command, and expects its exit code and some texts in its output.
func (g *serverProcess) wantOutputContains(code int, command string, texts ...string) {
	g.tb.Helper()
	var out bytes.Buffer
	got := runCommand(context.Background(), append(strings.Fields(command), "--url", g.url), nil, &out, &out)
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out.String(), text) }) {
		g.tb.Fatalf("oncelog %s: exit code %d, want %d and %q\n%s", command, got, code, texts, &out)
	}
}

// writeTempFile returns the path of a new file.
func writeTempFile(t *testing.T, content string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func mustReadFile(t *testing.T, file string) []byte {
	t.Helper()
	b, err := os.ReadFile(file)
	must(t, err)
	return b
}
