package endtoend

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// halfAppend is an append whose request has been accepted and whose body is not
// complete yet.
type halfAppend struct {
	conn net.Conn
	in   *bufio.Reader
}

const (
	halfBodyBegin = `{"records":[{"valueText":"begun before the `
	halfBodyEnd   = `stop"}]}`
)

// beginAppend sends the head of an append and waits until the handler asks for the
// body, so it is known to be in flight.
func beginAppend(t *testing.T, g *serverProcess, topic string) *halfAppend {
	t.Helper()
	conn, err := net.Dial("tcp", g.listen)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })

	fmt.Fprintf(conn, "POST /topics/%s/partitions/0/batches HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\n"+
		"Content-Length: %d\r\nExpect: 100-continue\r\n\r\n", topic, g.listen, len(halfBodyBegin)+len(halfBodyEnd))
	a := &halfAppend{conn: conn, in: bufio.NewReader(conn)}
	line, err := a.in.ReadString('\n')
	if err != nil || !strings.HasPrefix(line, "HTTP/1.1 100") {
		t.Fatalf("no 100 Continue: %q %v", line, err)
	}
	if _, err := a.in.ReadString('\n'); err != nil {
		t.Fatal(err)
	}

	fmt.Fprint(conn, halfBodyBegin)
	return a
}

// finish sends the rest and returns the answer's status.
func (a *halfAppend) finish(t *testing.T) int {
	t.Helper()
	fmt.Fprint(a.conn, halfBodyEnd)
	resp, err := http.ReadResponse(a.in, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

// TestStrangersDoNotDelayAStop: somebody without credentials who never completes a request does not use up the
// time for those of others.
func TestStrangersDoNotDelayAStop(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	conn := g.connect()
	writeRaw(t, conn, "OPTIONS * HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 9\r\n\r\n")
	if _, err := conn.Read(make([]byte, 1)); err != nil { // the server waits for the body
		t.Fatal(err)
	}
	g.stop()
	if log := g.logs.tail(40); strings.Contains(log, "requests were cut off") {
		t.Errorf("the stop took all its time:\n%s", log)
	}
}

// waitUntilClosed waits until nobody listens any more.
func waitUntilClosed(t *testing.T, g *serverProcess) {
	t.Helper()
	eventually(t, func() error {
		conn, err := net.Dial("tcp", g.listen)
		if err == nil {
			conn.Close()
		}
		return errorUnless(err != nil, "the server goes on listening")
	})
}

// TestStopDrains expects SIGTERM to end long polls, to finish the append that is in
// flight, to take a snapshot, and to leave with code 0.
func TestStopDrains(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	poll := make(chan error, 1)
	go func() {
		list, err := g.client.Records(t.Context(), "t", 0, producer.Read{Wait: time.Minute})
		if err == nil && len(list.Records) > 0 {
			err = fmt.Errorf("it has records: %+v", list)
		}
		poll <- err
	}()

	g.waitForInFlight(2)
	half := beginAppend(t, g, "t")
	g.signal(syscall.SIGTERM)
	g.signal(syscall.SIGINT) // at once, as when timeout(1) signals the command and its group
	waitUntilClosed(t, g)

	select {
	case err := <-poll:
		if err != nil {
			t.Errorf("the long poll ended with %v", err)
		}
	case <-time.After(startTimeout):
		t.Error("the long poll goes on")
	}

	if status := half.finish(t); status != http.StatusOK {
		t.Errorf("the append in flight was answered with %d", status)
	}
	if code := g.exitCode(); code != exitOK {
		t.Errorf("exit code %d", code)
	}

	g.start()
	if got := g.oncelog("consume", "t"); got != "begun before the stop\n" {
		t.Errorf("the log has %q", got)
	}
	if list, err := g.client.Snapshots(t.Context(), producer.SnapshotFilter{}, producer.Page{}); err != nil ||
		len(list.Items) != 1 || list.Items[0].Reason != "shutdown" {
		t.Errorf("snapshots: %+v, %v", list, err)
	}
}

// TestStopTwice expects a second signal to end the server at once, with code 1.
func TestStopTwice(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	beginAppend(t, g, "t")
	g.signal(syscall.SIGTERM)
	waitUntilClosed(t, g)
	g.forceStop()
}

// TestDrainTimeout expects a request that never ends not to keep the server from
// ending.
func TestDrainTimeout(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--drain-timeout", "200ms")
	g.createTopic("t", 1, openapi.TopicConfig{})
	beginAppend(t, g, "t")
	g.stop()
}

// TestOneDirectoryOneServer expects a clear refusal from a second server and from
// check. The file that names the first server stays.
func TestOneDirectoryOneServer(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	file := filepath.Join(t.TempDir(), "url")
	g := newServerProcess(t, "--listen-file", file)
	defer func() {
		if text, err := os.ReadFile(file); err != nil || strings.TrimSpace(string(text)) != g.url {
			t.Errorf("the file says %q, %v", text, err)
		}
	}()

	for _, args := range [][]string{
		{"serve", "--data", g.data, "--listen", "127.0.0.1:0", "--listen-file", file},
		{"check", g.data},
	} {
		out, err := exec.Command("oncelog", args...).CombinedOutput()
		exit, ok := err.(*exec.ExitError)
		if !ok || exit.ExitCode() != exitFailure && exit.ExitCode() != exitInUse || !strings.Contains(string(out), "in use") {
			t.Errorf("oncelog %v: %v\n%s", args, err, out)
		}
	}

	if err := g.client.Ready(t.Context()); err != nil {
		t.Errorf("the first server was disturbed: %v", err)
	}
}
