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

// client is a client command that is under way.
type client struct {
	tb     testing.TB
	cmd    *exec.Cmd
	in     io.WriteCloser
	pipe   io.ReadCloser // standard output
	out    *bufio.Reader
	stderr said
}

// said is what a process has written so far.
type said struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *said) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *said) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// run starts a client command against the server.
func (g *serverProcess) run(args ...string) *client {
	g.tb.Helper()
	c := &client{tb: g.tb, cmd: exec.Command("oncelog", args...)}
	c.cmd.Env = append(append(os.Environ(), "ONCELOG_URL="+g.url), g.env...)
	c.cmd.Stderr = &c.stderr
	var err error
	if c.in, err = c.cmd.StdinPipe(); err != nil {
		g.tb.Fatal(err)
	}
	if c.pipe, err = c.cmd.StdoutPipe(); err != nil {
		g.tb.Fatal(err)
	}

	c.out = bufio.NewReader(c.pipe)
	if err := c.cmd.Start(); err != nil {
		g.tb.Fatal(err)
	}
	g.tb.Cleanup(func() { c.cmd.Process.Kill() }) //nolint:errcheck // it has ended, mostly
	return c
}

// wait expects the command to end with a code and returns its standard error.
func (c *client) wait(code int) string {
	c.tb.Helper()
	c.in.Close()
	c.cmd.Wait() //nolint:errcheck // the code says it
	if got := c.cmd.ProcessState.ExitCode(); got != code {
		c.tb.Errorf("%v ended with code %d, not %d\n%s", c.cmd.Args, got, code, &c.stderr)
	}
	return c.stderr.String()
}

func (c *client) expectLine(want string) {
	c.tb.Helper()
	late := time.AfterFunc(startTimeout, func() { c.pipe.Close() })
	defer late.Stop()
	got, err := c.out.ReadString('\n')
	if err != nil || got != want+"\n" {
		c.tb.Fatalf("got %q where %q was to be: %v", got, want, err)
	}
}

// expectSaid waits until the command has said something on standard error.
func (c *client) expectSaid(words string) {
	c.tb.Helper()
	eventually(c.tb, func() error {
		return unless(strings.Contains(c.stderr.String(), words), "%v has not said %q, but %q", c.cmd.Args, words, &c.stderr)
	})
}

// interrupt ends the command as Ctrl+C does and returns its standard error.
func (c *client) interrupt(code int) string {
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

// exitsWith runs a command in a process of its own, and expects an exit code and some words on standard error.
func exitsWith(t *testing.T, code int, says string, args ...string) {
	t.Helper()
	exitsIn(t, nil, code, says, args...)
}

// exitsIn is exitsWith with more variables, and returns standard error. The machine's own credentials stay out.
func exitsIn(t *testing.T, env []string, code int, says string, args ...string) string {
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

// pipe runs a client command in this process, with the given input.
func (g *serverProcess) pipe(input string, args ...string) (code int, stdout, stderr string) {
	var out, said bytes.Buffer
	code = run(g.tb.Context(), append(args, "--url", g.url), strings.NewReader(input), &out, &said)
	return code, out.String(), said.String()
}

// mustPipe is pipe for a command that must succeed.
func (g *serverProcess) mustPipe(input string, args ...string) string {
	g.tb.Helper()
	code, out, said := g.pipe(input, args...)
	if code != exitOK {
		g.tb.Fatalf("%v ended with code %d: %s", args, code, said)
	}
	return out
}

// says runs a command, and expects its exit code and a match for each pattern in what it prints.
func (g *serverProcess) says(wantCode int, line string, patterns ...string) {
	g.tb.Helper()
	code, out, said := g.pipe("", strings.Fields(line)...)
	for _, pattern := range patterns {
		if code != wantCode || !regexp.MustCompile(pattern).MatchString(said+out) {
			g.tb.Errorf("%s: exit %d, and no %s in:\n%s%s", line, code, pattern, said, out)
		}
	}
}

// prints runs a command, and expects its exit code and some texts in its output.
func (g *serverProcess) prints(code int, command string, texts ...string) {
	g.tb.Helper()
	var out bytes.Buffer
	got := run(context.Background(), append(strings.Fields(command), "--url", g.url), nil, &out, &out)
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out.String(), text) }) {
		g.tb.Fatalf("oncelog %s: exit code %d, want %d and %q\n%s", command, got, code, texts, &out)
	}
}

// fileWith returns the path of a new file.
func fileWith(t *testing.T, content string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func contentOf(t *testing.T, file string) []byte {
	t.Helper()
	b, err := os.ReadFile(file)
	must(t, err)
	return b
}
