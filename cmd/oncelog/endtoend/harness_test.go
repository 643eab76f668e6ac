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

// serverProcess is an `oncelog serve` process with its own data directory. When the test ends, the server is stopped,
// and `oncelog check` must find no damage in the directory.
type serverProcess struct {
	tb     testing.TB
	data   string
	listen string // address; with port 0, restarts reuse the port of the first start
	flags  []string
	dir    string // working directory; empty for the test's own
	// program is the server's binary. If it is empty, oncelog is looked up in PATH.
	program string
	// serverEnv is added to the server's environment.
	serverEnv []string

	options []producer.ClientOption // used to create client
	env     []string                // added to the environment of client commands

	url    string
	client *producer.Client
	cmd    *exec.Cmd
	exited chan struct{}
	logs   *serverLog
}

// startTimeout limits how long tests wait for a server to start or stop, and is the default for other waits.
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

// cleanUp stops the server if it still runs, prints its log if the test has failed, and checks its data.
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

// checkData fails the test if `oncelog check` finds damage in dir.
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
			g.tb.Fatalf("the server exited while starting: %v\n%s", g.cmd.ProcessState, g.logs.tail(40))
		case <-ctx.Done():
			g.tb.Fatalf("the server is not ready after %v\n%s", startTimeout, g.logs.tail(40))
		case <-time.After(2 * time.Millisecond):
		}
	}
}

// launch starts the process and waits until it listens.
func (g *serverProcess) launch() {
	g.tb.Helper()
	args := []string{"serve", "--listen", g.listen}
	for flag, value := range map[string]string{"--data": g.data, "--disk-reserve": "0"} {
		if !slices.Contains(g.flags, flag) {
			args = append(args, flag, value)
		}
	}

	g.cmd = exec.Command(cmp.Or(g.program, "oncelog"), append(args, g.flags...)...)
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
		g.tb.Fatalf("the server exited while starting: %v\n%s", g.cmd.ProcessState, g.logs.tail(40))
	case <-time.After(startTimeout):
		g.tb.Fatalf("the server is not listening after %v", startTimeout)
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

// kill sends SIGKILL and waits for the process to exit. Unlike a power loss, this keeps the page cache.
func (g *serverProcess) kill() {
	g.tb.Helper()
	g.signal(syscall.SIGKILL)
	<-g.exited
}

// stop sends SIGTERM and expects the process to exit with code 0.
func (g *serverProcess) stop() {
	g.tb.Helper()
	g.signal(syscall.SIGTERM)
	if code := g.exitCode(); code != exitOK {
		g.tb.Errorf("the server exited with code %d, want %d\n%s", code, exitOK, g.logs.tail(40))
	}
}

func (g *serverProcess) signal(s os.Signal) {
	g.tb.Helper()
	if err := g.cmd.Process.Signal(s); err != nil {
		g.tb.Fatal(err)
	}
}

// forceStop repeats SIGTERM until the server abandons its graceful shutdown, and expects exit code 1.
func (g *serverProcess) forceStop() {
	g.tb.Helper()
	for g.cmd.Process.Signal(syscall.SIGTERM) == nil {
		select {
		case <-g.exited:
		case <-time.After(10 * time.Millisecond):
		}
	}
	if code := g.exitCode(); code != exitFailure {
		g.tb.Errorf("the server exited with code %d after repeated SIGTERM, want %d", code, exitFailure)
	}
}

// exitCode waits for the process to exit and returns its exit code.
func (g *serverProcess) exitCode() int {
	g.tb.Helper()
	select {
	case <-g.exited:
	case <-time.After(startTimeout):
		g.tb.Fatalf("the server has not exited after %v", startTimeout)
	}
	return g.cmd.ProcessState.ExitCode()
}

// restart kills or stops the process, and starts it again with the same data directory and port.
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

// serverLog collects the log lines of a server process.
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

// find decodes the last line that has the given message into out.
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

// loseMachine simulates the loss of the server's machine: it kills the server and deletes its data directory.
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
