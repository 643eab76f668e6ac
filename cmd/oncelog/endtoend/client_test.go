package endtoend

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testrun"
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

// TestConsumeFollows expects a consumer to go on through restarts, to see each record
// once, and to end with code 0 when it is interrupted.
func TestConsumeFollows(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 2, openapi.TopicConfig{})
	follow := g.run("consume", "t", "--follow", "--from", "latest")
	// Its place is "latest" until it has seen a record, so wait for its long poll.
	g.waitForInFlight(2)
	for i, crash := range []bool{true, false, true} {
		line := fmt.Sprintf("line %d", i)
		p := g.run("produce", "t", "--partition", fmt.Sprint(i%2))
		fmt.Fprintln(p.in, line)
		p.wait(exitOK)
		follow.expectLine(line)
		g.restart(crash)
	}
	lines := strings.Split(strings.TrimSuffix(follow.interrupt(exitOK), "\n"), "\n")
	for i, line := range lines {
		if want := [2]string{"; retrying for up to 1m", "the server answers again"}[i%2]; !strings.HasSuffix(line, want) {
			t.Errorf("line %d is %q", i, line)
		}
	}
}

// waitForInFlight waits until the server is answering n requests, that for its metrics
// included.
func (g *serverProcess) waitForInFlight(n int) {
	g.tb.Helper()
	want := fmt.Sprintf("\noncelog_http_requests_in_flight %d\n", n)
	eventually(g.tb, func() error {
		resp, err := http.Get(g.url + "/metrics")
		if err != nil {
			g.tb.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		return cmp.Or(err, unless(bytes.Contains(text, []byte(want)), "there are never %d requests in flight", n))
	})
}

// TestProduceGivesUp expects a producer to say which records are stored, which are not,
// and which may be.
func TestProduceGivesUp(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	t.Run("unknown", func(t *testing.T) {
		t.Parallel()
		g := newServerProcess(t)
		g.createTopic("t", 1, openapi.TopicConfig{})
		p := g.run("produce", "t", "--give-up-after", "5s")
		fmt.Fprint(p.in, "a\nb\n")
		waitForOffset(t, g, "t", 2, nil)
		g.waitForInFlight(1) // so that the producer is told, too
		g.freeze()           // takes connections and says nothing
		fmt.Fprint(p.in, "c\nd\ne\n")
		stderr := p.wait(exitFailure)
		if !strings.Contains(stderr, "2 records stored") || !strings.Contains(stderr, "3 records may or may not be stored") {
			t.Error(stderr)
		}
		g.thaw()
	})
	t.Run("refused", func(t *testing.T) {
		t.Parallel()
		g := newServerProcess(t)
		g.createTopic("t", 1, openapi.TopicConfig{})
		p := g.run("produce", "t")
		fmt.Fprint(p.in, "a\nb\n")
		waitForOffset(t, g, "t", 2, nil)
		g.waitForInFlight(1) // a deletion before the answer would leave the outcome of those two unknown
		if err := g.client.DeleteTopic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(p.in, "c\nd\ne\n")
		stderr := p.wait(exitFailure)
		if !strings.Contains(stderr, "2 records stored") || !strings.Contains(stderr, "3 records were read but not stored") ||
			!strings.Contains(stderr, "unknown-topic") {
			t.Error(stderr)
		}
	})
	t.Run("full", func(t *testing.T) {
		t.Parallel()
		g := newServerProcess(t, "--max-store-bytes", "2MiB")
		g.createTopic("t", 1, openapi.TopicConfig{})
		p := g.run("produce", "t", "--give-up-after", "2s")
		for n := range int64(20_000) {
			fmt.Fprintln(p.in, incompressibleText(n, 1000))
		}
		stderr := p.wait(exitFailure)
		if !strings.Contains(stderr, "not all lines are stored: given up: the space for records is used up") || strings.Contains(stderr, "outcome") {
			t.Error(stderr)
		}
	})
}

// TestProduceInterrupted expects what was read to be stored, and the exit code to say
// that it is not all.
func TestProduceInterrupted(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	p := g.run("produce", "t")
	fmt.Fprint(p.in, "a\nb\n")
	waitForOffset(t, g, "t", 2, nil)
	if err := p.cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	p.cmd.Wait() //nolint:errcheck // the code says it
	if code := p.cmd.ProcessState.ExitCode(); code != exitFailure || !strings.Contains(p.stderr.String(), "interrupted") {
		t.Errorf("code %d, %s", code, &p.stderr)
	}
}

// TestProduceWaitsForServer expects a producer that is started before the server to
// find it when it comes.
func TestProduceWaitsForServer(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.kill()
	p := g.run("produce", "t")
	fmt.Fprint(p.in, "a\nb\n")
	p.in.Close()
	g.start()
	p.wait(exitOK)
	if got := g.oncelog("consume", "t"); got != "a\nb\n" {
		t.Errorf("stored: %q", got)
	}
}
