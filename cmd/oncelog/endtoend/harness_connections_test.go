package endtoend

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

const crowdPartitionPath = "/topics/t/partitions/0"

// newCrowdServer is a server as users have it, with a topic t, for tests in which many clients
// behave badly.
func newCrowdServer(t *testing.T, flags ...string) *serverProcess {
	t.Helper()
	g := newUnstartedServer(t, append(flags, "--log-successes", "1")...)
	g.program = plainBinary(t)
	g.start()
	g.createTopic("t", 1, openapi.TopicConfig{})
	return g
}

// connect opens a connection. It is closed when the test ends.
func (g *serverProcess) connect() *net.TCPConn {
	g.tb.Helper()
	c, err := net.Dial("tcp", g.listen)
	for errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) { // a full server can reset it before Dial returns
		c, err = net.Dial("tcp", g.listen)
	}
	if err != nil {
		g.tb.Fatal(err)
	}
	g.tb.Cleanup(func() { c.Close() })
	return c.(*net.TCPConn)
}

// writeRaw sends text on a connection.
func writeRaw(tb testing.TB, c io.Writer, text string) {
	tb.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		tb.Error(err)
	}
}

// readResponse reads one answer from a connection.
func readResponse(c net.Conn, r *bufio.Reader, within time.Duration) (*http.Response, []byte, error) {
	if err := c.SetReadDeadline(time.Now().Add(within)); err != nil {
		return nil, nil, err
	}
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return resp, body, err
}

// rawAppendRequest is a request that appends one record with the value.
func rawAppendRequest(value string) string {
	return fmt.Sprintf("POST %s/batches HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/octet-stream\r\nContent-Length: %d\r\n\r\n%s", crowdPartitionPath, len(value), value)
}

// politeClient appends and reads all the time, one request after the other, as well-behaved
// clients do. Nothing it asks for may fail.
type politeClient struct {
	quit, done chan struct{}
	served     atomic.Int64
	mu         sync.Mutex
	latencies  []time.Duration
	err        error
}

func startPoliteClient(t *testing.T, g *serverProcess) *politeClient {
	t.Helper()
	c := &politeClient{quit: make(chan struct{}), done: make(chan struct{})}
	client := &http.Client{Transport: &http.Transport{}, Timeout: belowSlowClientTimeout}
	ask := func(method, path, body string) error {
		req, err := http.NewRequest(method, g.url+path, strings.NewReader(body))
		if err != nil {
			return err
		}

		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()

		answer, err := io.ReadAll(resp.Body)
		if err == nil && resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s", resp.Status, answer)
		}
		return err
	}

	go func() {
		defer close(c.done)
		defer client.CloseIdleConnections()
		for {
			select {
			case <-c.quit:
				return
			case <-time.After(time.Millisecond): // leaves the processors to the crowd
			}

			start := time.Now()
			err := errors.Join(ask("POST", crowdPartitionPath+"/batches", "from a good citizen"),
				ask("GET", crowdPartitionPath+"/records?offset=-1", ""))
			c.mu.Lock()
			c.latencies = append(c.latencies, time.Since(start))
			c.err = errors.Join(c.err, err)
			c.mu.Unlock()
			c.served.Add(1)
			if err != nil {
				return
			}
		}
	}()
	t.Cleanup(func() { c.stopAndCheck(t) })

	return c
}

// awaitRounds waits until so many more requests have been answered.
func (c *politeClient) awaitRounds(t *testing.T, n int64) {
	t.Helper()
	want := c.served.Load() + n
	waitUntil(t, startTimeout, "the good citizen is served", func() bool { return c.served.Load() >= want })
}

// stopAndCheck ends it, and fails unless every request was answered well and in time.
func (c *politeClient) stopAndCheck(t *testing.T) {
	t.Helper()
	select {
	case <-c.quit:
		return
	default:
	}

	close(c.quit)
	<-c.done
	if c.err != nil {
		t.Errorf("a well-behaved client: %v", c.err)
	}

	slices.Sort(c.latencies)
	if len(c.latencies) == 0 {
		t.Error("a well-behaved client was not served")
		return
	}

	t.Logf("a well-behaved client meanwhile: %d appends and reads, median %v, p99 %v, slowest %v", len(c.latencies),
		c.latencies[len(c.latencies)/2].Round(time.Microsecond), c.latencies[len(c.latencies)*99/100].Round(time.Microsecond),
		c.latencies[len(c.latencies)-1].Round(time.Microsecond))
}

// belowSlowClientTimeout is less than the shortest time after which the server cuts slow clients off even if
// nobody needs the room.
const belowSlowClientTimeout = 25 * time.Second

// socketBuffer is what the server lets the system keep of a connection in each direction, in bytes.
const socketBuffer = 128 << 10

// crowdSize is how many clients of a kind a test has: n, or so many times n as the environment
// variable ONCELOG_CLIENTS says.
func crowdSize(t *testing.T, n int) int {
	t.Helper()
	if text := os.Getenv("ONCELOG_CLIENTS"); text != "" {
		times, err := strconv.Atoi(text)
		if err != nil {
			t.Fatal(err)
		}
		n *= times
	}
	return n
}

// runConcurrently runs f for 0 … n−1, some at a time.
func runConcurrently(n int, f func(i int)) {
	var next atomic.Int64
	var all sync.WaitGroup
	for range 64 {
		all.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				f(i)
			}
		})
	}
	all.Wait()
}
