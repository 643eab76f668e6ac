package endtoend

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// serverProcess is an `oncelog serve` process with its own data directory. When the test ends, it
// is stopped, and `oncelog check` must find nothing in the directory.
type serverProcess struct {
	tb     testing.TB
	data   string
	listen string // an address; if its port is 0, the one of the first start is taken again
	flags  []string
	dir    string // working directory; "": that of the test
	// program is the server's, "": the command as users have it.
	program string
	// serverEnv is added to the server's variables.
	serverEnv []string

	options []producer.ClientOption // of client
	env     []string                // of client commands

	url    string
	client *producer.Client
	cmd    *exec.Cmd
	exited chan struct{}
	logs   *serverLog
}

const startTimeout = time.Minute

// newServerProcess starts a server in a fresh data directory.
func newServerProcess(tb testing.TB, flags ...string) *serverProcess {
	tb.Helper()
	g := newUnstartedServer(tb, flags...)
	g.start()
	return g
}

// newUnstartedServer sets up a server with a fresh data directory, but does not start it.
func newUnstartedServer(tb testing.TB, flags ...string) *serverProcess {
	tb.Helper()
	g := &serverProcess{tb: tb, data: filepath.Join(tb.TempDir(), "data"), listen: reserveAddress(tb), flags: flags}
	tb.Cleanup(g.cleanUp)
	return g
}

// cleanUp ends what still runs and checks what it leaves behind.
func (g *serverProcess) cleanUp() {
	if g.running() {
		g.stop()
	}
	if g.tb.Failed() && g.logs != nil {
		g.tb.Logf("last log lines of the server:\n%s", g.logs.tail(40))
	}
	if _, err := os.Stat(g.data); err == nil {
		checkData(g.tb, g.data)
	}
}

// checkData fails the test when `oncelog check` finds something.
func checkData(tb testing.TB, dir string) {
	tb.Helper()
	if out, err := exec.Command("oncelog", "check", dir).CombinedOutput(); err != nil {
		tb.Errorf("oncelog check %s: %v\n%s", dir, err, out)
	}
}

func (g *serverProcess) running() bool {
	if g.cmd == nil {
		return false
	}
	select {
	case <-g.exited:
		return false
	default:
		return true
	}
}

// start starts the process and waits until it is ready.
func (g *serverProcess) start() {
	g.tb.Helper()
	g.launch()
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()

	for g.client.Ready(ctx) != nil {
		select {
		case <-g.exited:
			g.tb.Fatalf("the server has ended: %v\n%s", g.cmd.ProcessState, g.logs.tail(40))
		case <-ctx.Done():
			g.tb.Fatalf("the server is not ready after %v\n%s", startTimeout, g.logs.tail(40))
		case <-time.After(2 * time.Millisecond):
		}
	}
}

// launch starts the process and waits until it listens.
func (g *serverProcess) launch() {
	g.tb.Helper()
	args := append([]string{"serve", "--data", g.data, "--listen", g.listen, "--disk-reserve", "0"}, g.flags...)
	g.cmd = exec.Command(cmp.Or(g.program, "oncelog"), args...)
	g.cmd.Dir = g.dir
	g.cmd.Env = append(g.cmd.Environ(), g.serverEnv...)
	g.logs = &serverLog{listening: make(chan string, 1)}
	stderr, err := g.cmd.StderrPipe()
	if err != nil {
		g.tb.Fatal(err)
	}

	if err := g.cmd.Start(); err != nil {
		g.tb.Fatal(err)
	}
	g.exited = make(chan struct{})

	go func(cmd *exec.Cmd, exited chan<- struct{}, l *serverLog) {
		l.collect(stderr)
		cmd.Wait() //nolint:errcheck // tests look at the exit code
		close(exited)
	}(g.cmd, g.exited, g.logs)

	select {
	case g.url = <-g.logs.listening:
	case <-g.exited:
		g.tb.Fatalf("the server has ended: %v\n%s", g.cmd.ProcessState, g.logs.tail(40))
	case <-time.After(startTimeout):
		g.tb.Fatal("the server does not listen")
	}

	u, err := url.Parse(g.url)
	if err != nil {
		g.tb.Fatal(err)
	}

	g.listen = u.Host
	if g.client == nil {
		if g.client, err = producer.NewClient(g.url, g.options...); err != nil {
			g.tb.Fatal(err)
		}
		g.tb.Cleanup(g.client.CloseIdleConnections)
	}
}

// kill ends the process as loss of power would, save for what the kernel still holds.
func (g *serverProcess) kill() {
	g.tb.Helper()
	g.signal(syscall.SIGKILL)
	<-g.exited
}

// stop asks the process to end and expects it to do so properly.
func (g *serverProcess) stop() {
	g.tb.Helper()
	g.signal(syscall.SIGTERM)
	if code := g.exitCode(); code != exitOK {
		g.tb.Errorf("the server ended with code %d\n%s", code, g.logs.tail(40))
	}
}

func (g *serverProcess) signal(s os.Signal) {
	g.tb.Helper()
	if err := g.cmd.Process.Signal(s); err != nil {
		g.tb.Fatal(err)
	}
}

// forceStop asks the process again to stop, until it ends at once, with code 1.
func (g *serverProcess) forceStop() {
	g.tb.Helper()
	for g.cmd.Process.Signal(syscall.SIGTERM) == nil {
		select {
		case <-g.exited:
		case <-time.After(10 * time.Millisecond):
		}
	}
	if code := g.exitCode(); code != exitFailure {
		g.tb.Errorf("exit code %d", code)
	}
}

// exitCode waits for the end of the process.
func (g *serverProcess) exitCode() int {
	g.tb.Helper()
	select {
	case <-g.exited:
	case <-time.After(startTimeout):
		g.tb.Fatal("the server does not end")
	}
	return g.cmd.ProcessState.ExitCode()
}

// restart ends the process, cleanly or not, and starts it again on the same data and
// port.
func (g *serverProcess) restart(crash bool) {
	g.tb.Helper()
	if crash {
		g.kill()
	} else {
		g.stop()
	}
	g.start()
}

func (g *serverProcess) createTopic(name string, partitions int, c openapi.TopicConfig) {
	g.tb.Helper()
	r := openapi.CreateTopicRequest{Name: name, Partitions: &partitions, TopicConfig: c}
	if _, err := g.client.CreateTopic(context.Background(), r); err != nil {
		g.tb.Fatal(err)
	}
}

// serverLog are the log lines of a process.
type serverLog struct {
	listening chan string

	mu    sync.Mutex
	lines []string
}

func (l *serverLog) collect(r interface{ Read([]byte) (int, error) }) {
	s := bufio.NewScanner(r)
	s.Buffer(nil, 1<<20)
	for s.Scan() {
		l.mu.Lock()
		l.lines = append(l.lines, s.Text())
		l.mu.Unlock()
		var line struct{ Msg, Address string }
		if json.Unmarshal(s.Bytes(), &line) == nil && line.Msg == "listening" {
			l.listening <- line.Address
		}
	}
}

func (l *serverLog) tail(n int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines[max(0, len(l.lines)-n):], "\n")
}

// find decodes the last line with a message into out.
func (l *serverLog) find(message string, out any) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, text := range slices.Backward(l.lines) {
		var line struct{ Msg string }
		if json.Unmarshal([]byte(text), &line) == nil && line.Msg == message {
			return json.Unmarshal([]byte(text), out)
		}
	}
	return fmt.Errorf("there is no log line %q", message)
}

// loseMachine kills the server and deletes its directory.
func (g *serverProcess) loseMachine() {
	g.tb.Helper()
	g.kill()
	g.removeDataDir()
}

func (g *serverProcess) removeDataDir() {
	g.tb.Helper()
	if err := os.RemoveAll(g.data); err != nil {
		g.tb.Fatal(err)
	}
}
