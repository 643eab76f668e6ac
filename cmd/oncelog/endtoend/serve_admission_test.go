package endtoend

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestSlowRequestsMakeRoom fills all connections with clients that never finish their bodies, never read their
// responses, or wait for records. Other clients must still be served.
func TestSlowRequestsMakeRoom(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const maxConns = 20
	for name, request := range map[string]string{
		"bodies":  strings.TrimSuffix(rawAppendRequest("never comes"), "comes"),
		"answers": strings.Repeat("GET /openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n", 100),
		// Each response has 3,960 bytes.
		"short answers": strings.Repeat("GET /topics/many/partitions HTTP/1.1\r\nHost: localhost\r\n\r\n", 300),
		// net/http reads these bodies itself.
		"bodies of OPTIONS": "OPTIONS * HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n",
		"long polls":        "GET " + crowdPoll + " HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"event streams":     "GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n",
		// The extra bytes keep net/http from noticing that the connection is cut off.
		"further requests": "GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n" + strings.Repeat("G", 8<<10),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			start := newCrowdServer
			needsNoToken := strings.HasPrefix(name, "bodies") || strings.HasPrefix(name, "answers")
			if needsNoToken {
				start = newServerWithAuth
			}

			g := start(t, "--max-connections", strconv.Itoa(maxConns))
			if name == "short answers" {
				g.createTopic("many", 19, openapi.TopicConfig{})
			}

			var all sync.WaitGroup
			for range 3 * maxConns {
				conn := g.connect()
				must(t, conn.SetReadBuffer(4<<10))
				must(t, conn.SetWriteDeadline(time.Now().Add(time.Second)))
				all.Go(func() { conn.Write([]byte(request)) }) // the server stops taking it
			}

			all.Wait()
			// Clients without a token get no grace period, or they could lock others out forever by reconnecting.
			if needsNoToken && !g.servesNewConnection() {
				t.Error("a new connection was refused, want a slow client without a token to be evicted at once")
			}

			waitUntil(t, belowSlowClientTimeout, "another client is served", func() bool {
				time.Sleep(50 * time.Millisecond) // otherwise it replaces the previous attempt, which was refused
				return g.servesNewConnection()
			})
		})
	}
}

const crowdPoll = crowdPartitionPath + "/records?offset=latest&waitMs=60000"

// servesNewConnection reports whether a new connection gets a response.
func (g *serverProcess) servesNewConnection() bool {
	conn, err := net.Dial("tcp", g.listen)
	if err != nil {
		return false
	}
	defer conn.Close()
	conn.Write([]byte("GET /limits HTTP/1.1\r\nHost: localhost\r\n\r\n")) // it may have been closed
	_, _, err = readResponse(conn, bufio.NewReader(conn), 5*time.Second)
	return err == nil
}

// TestOnlyTheGreediestPollerIsEvicted checks that only the principal with the most waiting requests loses connections.
func TestOnlyTheGreediestPollerIsEvicted(t *testing.T) {
	const maxConns, few = 20, 3
	g := newServerWithAuth(t, "--max-connections", strconv.Itoa(maxConns))
	g.createTopic("t", 1, openapi.TopicConfig{})

	poll := func(token string) *net.TCPConn {
		conn := g.connect()
		// The write may fail if the server has no free connection.
		conn.Write([]byte("GET " + crowdPoll + " HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer " + token + "\r\n\r\n"))
		return conn
	}

	modest := g.createToken("--scope", "consume,produce", "--name", "modest")
	greedy := g.createToken("--scope", "consume", "--name", "greedy")
	var waiting []*net.TCPConn
	for range few {
		waiting = append(waiting, poll(modest))
	}

	for range maxConns / 2 {
		poll(greedy)
	}

	waitUntil(t, startTimeout, "all polls are in flight", func() bool {
		text, err := g.client.Metrics(t.Context())
		want := fmt.Sprintf("\noncelog_http_requests_in_flight %d\n", few+maxConns/2+1)
		return err == nil && strings.Contains(string(text), want)
	})

	for range 10 { // the greedy principal takes each connection that becomes free
		for range maxConns {
			poll(greedy)
		}
		waitUntil(t, belowSlowClientTimeout, "another client is served", g.servesNewConnection)
	}

	eventually(t, func() error { // a principal with many polls can still make other requests
		_, err := g.clientWithToken(greedy).Topic(t.Context(), "t")
		return err
	})

	eventually(t, func() error {
		_, err := g.clientWithToken(modest).AppendBatch(t.Context(), "t", 0, producer.BatchOptions{}, storetest.Texts("x").Bytes)
		return err
	})

	for i, conn := range waiting {
		if resp, body, err := readResponse(conn, bufio.NewReader(conn), startTimeout); err != nil ||
			!strings.Contains(string(body), `"x"`) {
			t.Errorf("poll %d: got %v and error %v, want the record", i, resp, err)
		}
	}
}

// TestFollowingMorePartitionsThanConnections checks that a caller that follows more partitions than it may have connections gets the
// records of all of them.
func TestFollowingMorePartitionsThanConnections(t *testing.T) {
	t.Parallel()
	const maxConns, partitions = 20, 30
	g := newServerWithAuth(t, "--max-connections", strconv.Itoa(maxConns))
	g.createTopic("t", partitions, openapi.TopicConfig{})

	for n := range partitions {
		_, err := g.client.AppendBatch(t.Context(), "t", n, producer.BatchOptions{}, storetest.Texts("x").Bytes)
		must(t, err)
	}

	reader := g.clientWithToken(g.createToken("--scope", "consume", "--name", "reader"))
	ctx, stop := context.WithTimeout(t.Context(), startTimeout)
	defer stop()

	var waiting, following sync.WaitGroup
	for n := range partitions {
		waiting.Add(1)
		following.Go(func() {
			first := sync.OnceFunc(waiting.Done)
			defer first()
			for _, err := range reader.Read(ctx, "t", n, producer.Read{Wait: time.Minute}) {
				if err != nil && !errors.Is(err, context.Canceled) {
					t.Errorf("partition %d: %v", n, err)
				}
				first()
			}
		})
	}

	waiting.Wait()
	stop()
	following.Wait()
}

// TestPollsDoNotEvictSlowReaders checks that a caller's long polls do not cut off responses that it is still reading.
func TestPollsDoNotEvictSlowReaders(t *testing.T) {
	const maxConns, size = 20, 1 << 20
	g := newServerWithAuth(t, "--max-connections", strconv.Itoa(maxConns))
	g.createTopic("t", 1, openapi.TopicConfig{})
	_, err := g.client.AppendBatch(t.Context(), "t", 0, producer.BatchOptions{}, storetest.Texts(strings.Repeat("x", size)).Bytes)
	must(t, err)

	token := g.createToken("--scope", "consume", "--name", "reader")
	read := func(offset string) *net.TCPConn {
		conn := g.connect()
		_, err := conn.Write([]byte("GET /topics/t/partitions/0/records?offset=" + offset +
			" HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer " + token + "\r\n\r\n"))
		must(t, err)
		return conn
	}

	slow := map[net.Conn]*bufio.Reader{}
	for range maxConns / 4 * 3 {
		conn := read("0")
		slow[conn] = bufio.NewReader(conn)
		_, err := slow[conn].Peek(1) // otherwise a poll could come first, and this read would be the one that is refused
		must(t, err)
	}

	waitUntil(t, startTimeout, "the caller has as many connections as it may", func() bool {
		conn := read("latest")
		defer conn.Close()
		resp, _, err := readResponse(conn, bufio.NewReader(conn), startTimeout)
		return err == nil && resp.StatusCode == http.StatusServiceUnavailable
	})

	for conn, r := range slow {
		if resp, body, err := readResponse(conn, r, startTimeout); err != nil || len(body) < size {
			t.Errorf("got %d bytes and error %v, want at least %d bytes: %v", len(body), err, size, resp)
		}
	}
}

// TestSlowStreamsDoNotBlockNewOnes checks that a caller on a slow link that opens more streams than it may have connections
// still gets the start of each.
func TestSlowStreamsDoNotBlockNewOnes(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const maxConns = 20
	g := newServerWithAuth(t, "--max-connections", strconv.Itoa(maxConns))
	g.createTopic("t", 1, openapi.TopicConfig{})

	for range 200 { // more than the kernel buffers for a client that does not read
		_, err := g.client.AppendBatch(t.Context(), "t", 0, producer.BatchOptions{}, storetest.Texts(strings.Repeat("x", 64<<10)).Bytes)
		must(t, err)
	}

	token := g.createToken("--scope", "consume", "--name", "reader")
	for n := range 2 * maxConns {
		waitUntil(t, belowSlowClientTimeout, fmt.Sprintf("stream %d begins", n), func() bool {
			conn := g.connect()
			writeRaw(t, conn,
				"GET /topics/t/partitions/0/records HTTP/1.1\r\nHost: localhost\r\n"+
					"Accept: text/event-stream\r\nAuthorization: Bearer "+token+"\r\n\r\n")
			line, _ := bufio.NewReader(conn).ReadString('\n')
			return strings.Contains(line, "200")
		})
	}
}

// TestSlowReadersGetWholeResponses checks that many clients on slow links do not cause each other to be cut off.
func TestSlowReadersGetWholeResponses(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for _, read := range []string{
		"/partitions/0/records?maxBytes=4194304", "/partitions/0/records?key=k", "/records?maxBytes=4194304",
	} {
		t.Run(read, func(t *testing.T) {
			t.Parallel()
			g := newCrowdServer(t, "--request-memory", "64MiB")
			g.createTopic("wide", 20, openapi.TopicConfig{})

			for n := range 140 { // 5 MiB to partition 0, and 4 MiB to the others
				r := batch.Record{Key: []byte("k"), Value: make([]byte, 64<<10), Timestamp: batch.NoTimestamp}
				_, err := g.client.AppendBatch(t.Context(), "wide", max(0, n-80)%20, producer.BatchOptions{}, storetest.Records(r).Bytes)
				must(t, err)
			}

			slow := map[net.Conn]*bufio.Reader{}
			for range 20 { // only 6 responses of the requested size would fit in memory
				conn := g.connect()
				writeRaw(t, conn, "GET /topics/wide"+read+" HTTP/1.1\r\nHost: localhost\r\n\r\n")
				slow[conn] = bufio.NewReader(conn)
				_, err := slow[conn].Peek(1)
				must(t, err)
			}

			for conn, r := range slow {
				if _, _, err := readResponse(conn, r, startTimeout); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// TestConnectionsAreSmall checks that an unfinished header takes no more memory than maxConnections assumes.
func TestConnectionsAreSmall(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const conns = 200
	var head strings.Builder
	head.WriteString("GET /livez HTTP/1.1\r\nHost: localhost\r\n")

	for n := range int64(18_000) {
		head.WriteString(strconv.FormatInt(36*36*10+n, 36) + ":\r\n")
	}

	g := newCrowdServer(t)
	before, _ := g.memory()

	for range conns {
		g.connect().Write([]byte(head.String())) // it may be refused before its end
	}
	time.Sleep(time.Second) // let the server read what was sent, or the measurement is too low
	_, peak := g.memory()

	t.Logf("%d KiB each", (peak-before)>>10/conns)
	if peak-before > conns*640<<10 { // twice as much, because garbage counts too
		t.Errorf("%d connections take %d MiB, want at most 640 KiB each", conns, (peak-before)>>20)
	}
}

// TestUnreadListsAreBounded checks that long lists that clients never read are subject to the same memory limit as
// other responses.
func TestUnreadListsAreBounded(t *testing.T) {
	testrun.Long(t)
	g := newServerProcess(t, "--request-memory", "64MiB")
	g.createTopic("t", 1024, openapi.TopicConfig{})

	const path = "/topics/t/partitions?limit=1000" // 200 KB
	for range 400 {
		conn := g.connect()
		must(t, conn.SetReadBuffer(4<<10))
		_, err := conn.Write([]byte("GET " + path + " HTTP/1.1\r\nHost: localhost\r\n\r\n"))
		must(t, err)
	}

	waitUntil(t, belowSlowClientTimeout, "a request is refused for lack of memory", func() bool {
		return g.metricValue(t, `oncelog_requests_refused_for_memory_total{of="answers"}`) > 0
	})

	waitUntil(t, belowSlowClientTimeout, "slow clients are evicted", func() bool {
		resp, err := http.Get(g.url + path)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
}

// TestUnreadLogDoesNotBlockRequests checks that a full log pipe blocks no request, and that the server later reports the lost
// lines. Requests from callers without a token add few lines.
func TestUnreadLogDoesNotBlockRequests(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	read, write, err := os.Pipe()
	must(t, err)
	defer read.Close()

	g := newUnstartedServer(t, "--log-successes", "-1")
	cmd := exec.Command("oncelog", "serve", "--data", g.data, "--listen", g.listen, "--log-successes", "-1")
	cmd.Stderr = write
	must(t, cmd.Start())
	must(t, write.Close())
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	defer cmd.Process.Kill() //nolint:errcheck // it should have ended

	client := &http.Client{Transport: &http.Transport{}, Timeout: startTimeout}
	defer client.CloseIdleConnections()
	get := func(path string) error {
		resp, err := client.Get("http://" + g.listen + path)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, resp.Body) // so that the connection is used again
		return errors.Join(err, resp.Body.Close())
	}

	waitUntil(t, startTimeout, "the server listens", func() bool { return get("/nowhere") == nil })
	for range 3000 { // more lines than the pipe and the server can buffer
		must(t, get("/nowhere"))
	}

	lines := make(chan string, 1)
	var current atomic.Bool
	go func() {
		var text strings.Builder
		for s := bufio.NewScanner(read); s.Scan(); {
			text.WriteString(s.Text() + "\n")
			if strings.Contains(s.Text(), "/latest") {
				current.Store(true)
			}
		}
		lines <- text.String()
	}()

	waitUntil(t, startTimeout, "the log has room again", func() bool { return get("/latest") == nil && current.Load() })
	must(t, cmd.Process.Signal(syscall.SIGTERM))
	must(t, <-ended)
	if text := <-lines; !strings.Contains(text, "log lines were lost") || !strings.Contains(text, `"stopped"`) {
		t.Errorf("want a warning about lost lines and \"stopped\" in the log, which ends with:\n%s", text[max(0, len(text)-1000):])
	}
}

// TestServerSurvivesClosedLogPipe checks that the server keeps running if its log's reader exits, as tee may in `oncelog
// serve 2>&1 | tee log`.
func TestServerSurvivesClosedLogPipe(t *testing.T) {
	t.Parallel()
	read, write, err := os.Pipe()
	must(t, err)
	g := newUnstartedServer(t)
	cmd := exec.Command("oncelog", "serve", "--data", g.data, "--listen", g.listen)
	cmd.Stderr = write
	must(t, cmd.Start())
	defer cmd.Process.Kill() //nolint:errcheck // it should have ended

	must(t, write.Close())
	_, err = read.Read(make([]byte, 1)) // it has begun to log
	must(t, err)
	must(t, read.Close())

	waitUntil(t, startTimeout, "the server listens", func() bool {
		resp, err := http.Get("http://" + g.listen + "/readyz")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})

	must(t, cmd.Process.Signal(syscall.SIGTERM))
	must(t, cmd.Wait())
}
