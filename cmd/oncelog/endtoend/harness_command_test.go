package endtoend

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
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

	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// commandProcess is a running client command, such as `oncelog consume`.
type commandProcess struct {
	tb         testing.TB
	cmd        *exec.Cmd
	in         io.WriteCloser
	stdoutPipe io.ReadCloser // standard output
	out        *bufio.Reader
	stderr     syncBuffer
}

// syncBuffer is a buffer that a test can read while a process writes to it.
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
	g.tb.Cleanup(func() { c.cmd.Process.Kill() }) //nolint:errcheck // it has usually exited already
	return c
}

// wait closes the command's input, expects it to exit with code, and returns its standard error.
func (c *commandProcess) wait(code int) string {
	c.tb.Helper()
	c.in.Close()
	c.cmd.Wait() //nolint:errcheck // the exit code is checked below
	if got := c.cmd.ProcessState.ExitCode(); got != code {
		c.tb.Errorf("%v exited with code %d, want %d\n%s", c.cmd.Args, got, code, &c.stderr)
	}
	return c.stderr.String()
}

// wantLine reads the next line of standard output and compares it with want.
func (c *commandProcess) wantLine(want string) {
	c.tb.Helper()
	late := time.AfterFunc(startTimeout, func() { c.stdoutPipe.Close() })
	defer late.Stop()
	got, err := c.out.ReadString('\n')
	if err != nil || got != want+"\n" {
		c.tb.Fatalf("got line %q and error %v, want %q", got, err, want)
	}
}

// awaitStderr waits until the command's standard error contains words.
func (c *commandProcess) awaitStderr(words string) {
	c.tb.Helper()
	eventually(c.tb, func() error {
		return errorUnless(strings.Contains(c.stderr.String(), words), "%v: got stderr %q, want %q in it", c.cmd.Args,
			&c.stderr, words)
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

// oncelog runs a client command against the server, expects it to succeed, and returns its standard output.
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

// wantExit runs oncelog, and expects the exit code and that standard error contains wantStderr.
func wantExit(t *testing.T, code int, wantStderr string, args ...string) {
	t.Helper()
	wantExitWithEnv(t, nil, code, wantStderr, args...)
}

// wantExitWithEnv is wantExit with additional environment variables, and returns standard error. It removes the
// machine's own cloud credentials from the environment.
func wantExitWithEnv(t *testing.T, env []string, code int, wantStderr string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, plainBinary(t), args...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), regexp.MustCompile(`^(AWS|AZURE|GOOGLE)_`).MatchString), env...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	err := cmd.Run()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(stderr.String(), wantStderr) {
		t.Fatalf("oncelog %s: %v, want exit code %d and %q\n%s", strings.Join(args, " "), err, code, wantStderr, &stderr)
	}

	if _, message, _ := strings.Cut(stderr.String(), "oncelog: "); code != exitOK {
		t.Logf("exit code %d: %s", code, message)
	}
	return stderr.String()
}

// runWithInput runs a client command against the server, with input as its standard input.
func (g *serverProcess) runWithInput(input string, args ...string) (code int, stdout, stderr string) {
	var out, errOut bytes.Buffer
	code = runCommand(g.tb.Context(), append(args, "--url", g.url), strings.NewReader(input), &out, &errOut)
	return code, out.String(), errOut.String()
}

// mustRunWithInput is runWithInput for a command that must succeed. It returns the standard output.
func (g *serverProcess) mustRunWithInput(input string, args ...string) string {
	g.tb.Helper()
	code, out, stderr := g.runWithInput(input, args...)
	if code != exitOK {
		g.tb.Fatalf("%v exited with code %d, want %d: %s", args, code, exitOK, stderr)
	}
	return out
}

// wantOutputMatches runs a command line, and expects the exit code and that the output matches each pattern.
func (g *serverProcess) wantOutputMatches(wantCode int, line string, patterns ...string) {
	g.tb.Helper()
	code, out, stderr := g.runWithInput("", strings.Fields(line)...)
	for _, pattern := range patterns {
		if code != wantCode || !regexp.MustCompile(pattern).MatchString(stderr+out) {
			g.tb.Errorf("%s: got exit code %d, want %d and a match for %s in:\n%s%s",
				line, code, wantCode, pattern, stderr, out)
		}
	}
}

// wantOutputContains runs a command line, and expects the exit code and that the output contains each text.
func (g *serverProcess) wantOutputContains(code int, command string, texts ...string) {
	g.tb.Helper()
	var out bytes.Buffer
	got := runCommand(context.Background(), append(strings.Fields(command), "--url", g.url), nil, &out, &out)
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out.String(), text) }) {
		g.tb.Fatalf("oncelog %s: exit code %d, want %d and %q\n%s", command, got, code, texts, &out)
	}
}

// writeTempFile writes content to a temporary file and returns its path.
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

// eraseAt runs erase with the server in a flag, and returns all that it prints.
func (g *serverProcess) eraseAt(args ...string) string {
	g.tb.Helper()
	var output bytes.Buffer
	if code := runCommand(g.tb.Context(), append([]string{"erase", "--url", g.url}, args...), nil, &output, &output); code != exitOK {
		g.tb.Fatalf("erase %q: exit code %d\n%s", args, code, &output)
	}
	return output.String()
}

func isMissing(t *testing.T, path string) {
	t.Helper()
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s should not exist: %v", path, err)
	}
}

// needCurl skips the test unless there is a curl with the option --json, which the manual uses.
func needCurl(t *testing.T) {
	t.Helper()
	testenv.NeedVersion(t, "curl 7.82 or newer", "curl", "--json", "{}", "--version")
}
