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

// TestSlowRequestsMakeRoom: some take all connections, by bodies that they never finish, by answers
// that they never read, or by waiting for records. Others get in all the same.
func TestSlowRequestsMakeRoom(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const most = 20
	for name, request := range map[string]string{
		"bodies":            strings.TrimSuffix(rawAppendRequest("never comes"), "comes"),
		"answers":           strings.Repeat("GET /openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n", 100),
		"short answers":     strings.Repeat("GET /topics/many/partitions HTTP/1.1\r\nHost: localhost\r\n\r\n", 300), // of 3,960 bytes
		"bodies of OPTIONS": "OPTIONS * HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n",                   // net/http reads them
		"long polls":        "GET " + crowdPoll + " HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"event streams":     "GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"further requests":  "GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n" + strings.Repeat("G", 8<<10), // so net/http no longer notices that it is cut off
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			start := newCrowdServer
			anybody := strings.HasPrefix(name, "bodies") || strings.HasPrefix(name, "answers") // can send these without a token
			if anybody {
				start = newServerWithAuth
			}

			g := start(t, "--max-connections", strconv.Itoa(most))
			if name == "short answers" {
				g.createTopic("many", 19, openapi.TopicConfig{})
			}

			var all sync.WaitGroup
			for range 3 * most {
				conn := g.connect()
				must(t, conn.SetReadBuffer(4<<10))
				must(t, conn.SetWriteDeadline(time.Now().Add(time.Second)))
				all.Go(func() { conn.Write([]byte(request)) }) // the server stops taking it
			}

			all.Wait()
			if anybody && !g.servesNewConnection() { // or they could keep others out for ever by coming back in time
				t.Error("they get time")
			}

			waitUntil(t, belowSlowClientTimeout, "somebody else gets in", func() bool {
				time.Sleep(50 * time.Millisecond) // or it takes the place of the one before, which was refused
				return g.servesNewConnection()
			})
		})
	}
}

const crowdPoll = crowdPartitionPath + "/records?offset=latest&waitMs=60000"

// servesNewConnection reports whether a new connection gets an answer.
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

// TestWaitingTakesTurns: whoever has the most requests that wait makes room, and nobody else.
func TestWaitingTakesTurns(t *testing.T) {
	const most, few = 20, 3
	g := newServerWithAuth(t, "--max-connections", strconv.Itoa(most))
	g.createTopic("t", 1, openapi.TopicConfig{})

	poll := func(token string) *net.TCPConn {
		conn := g.connect()
		conn.Write([]byte("GET " + crowdPoll + " HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer " + token + "\r\n\r\n")) // there may be no room
		return conn
	}

	modest, greedy := g.createToken("--scope", "consume,produce", "--name", "modest"), g.createToken("--scope", "consume", "--name", "greedy")
	var waiting []*net.TCPConn
	for range few {
		waiting = append(waiting, poll(modest))
	}

	for range most / 2 {
		poll(greedy)
	}

	waitUntil(t, startTimeout, "they wait", func() bool {
		text, err := g.client.Metrics(t.Context())
		return err == nil && strings.Contains(string(text), fmt.Sprintf("\noncelog_http_requests_in_flight %d\n", few+most/2+1))
	})

	for range 10 { // one after the other, the greedy one takes what becomes free
		for range most {
			poll(greedy)
		}
		waitUntil(t, belowSlowClientTimeout, "somebody else gets in", g.servesNewConnection)
	}

	eventually(t, func() error { // who waits much can still do something else
		_, err := g.clientWithToken(greedy).Topic(t.Context(), "t")
		return err
	})

	eventually(t, func() error {
		_, err := g.clientWithToken(modest).AppendBatch(t.Context(), "t", 0, nil, storetest.Texts("x").Bytes)
		return err
	})

	for i, conn := range waiting {
		if resp, body, err := readResponse(conn, bufio.NewReader(conn), startTimeout); err != nil ||
			!strings.Contains(string(body), `"x"`) {
			t.Errorf("poll %d was cut off: %v, %v", i, resp, err)
		}
	}
}

// TestOneCallerFollowsMuch: a caller who follows more partitions than it may have connections gets the records of all.
func TestOneCallerFollowsMuch(t *testing.T) {
	t.Parallel()
	const most, partitions = 20, 30
	g := newServerWithAuth(t, "--max-connections", strconv.Itoa(most))
	g.createTopic("t", partitions, openapi.TopicConfig{})

	for n := range partitions {
		_, err := g.client.AppendBatch(t.Context(), "t", n, nil, storetest.Texts("x").Bytes)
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

// TestTurnsOfSlowReaders: polls do not cut off answers of the same caller that are on their way.
func TestTurnsOfSlowReaders(t *testing.T) {
	const most, size = 20, 1 << 20
	g := newServerWithAuth(t, "--max-connections", strconv.Itoa(most))
	g.createTopic("t", 1, openapi.TopicConfig{})
	_, err := g.client.AppendBatch(t.Context(), "t", 0, nil, storetest.Texts(strings.Repeat("x", size)).Bytes)
	must(t, err)

	token := g.createToken("--scope", "consume", "--name", "reader")
	read := func(offset string) *net.TCPConn {
		conn := g.connect()
		_, err := conn.Write([]byte("GET /topics/t/partitions/0/records?offset=" + offset + " HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer " + token + "\r\n\r\n"))
		must(t, err)
		return conn
	}

	slow := map[net.Conn]*bufio.Reader{}
	for range most / 4 * 3 {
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
			t.Errorf("an answer was cut off after %d bytes: %v, %v", len(body), resp, err)
		}
	}
}

// TestTurnsOfSlowStreams: a caller who follows more than it can, over a slow line, still gets something of all.
func TestTurnsOfSlowStreams(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const most = 20
	g := newServerWithAuth(t, "--max-connections", strconv.Itoa(most))
	g.createTopic("t", 1, openapi.TopicConfig{})

	for range 200 { // more than the system keeps for a client that does not read
		_, err := g.client.AppendBatch(t.Context(), "t", 0, nil, storetest.Texts(strings.Repeat("x", 64<<10)).Bytes)
		must(t, err)
	}

	token := g.createToken("--scope", "consume", "--name", "reader")
	for n := range 2 * most {
		waitUntil(t, belowSlowClientTimeout, fmt.Sprintf("stream %d begins", n), func() bool {
			conn := g.connect()
			writeRaw(t, conn,
				"GET /topics/t/partitions/0/records HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\nAuthorization: Bearer "+token+"\r\n\r\n")
			line, _ := bufio.NewReader(conn).ReadString('\n')
			return strings.Contains(line, "200")
		})
	}
}

// TestSlowReadersGetWholeAnswers: many clients with slow lines are not cut off for each other.
func TestSlowReadersGetWholeAnswers(t *testing.T) {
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
				_, err := g.client.AppendBatch(t.Context(), "wide", max(0, n-80)%20, nil, storetest.Records(r).Bytes)
				must(t, err)
			}

			slow := map[net.Conn]*bufio.Reader{}
			for range 20 { // with all that they ask for, there would be room for 6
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

// TestConnectionsAreSmall: an unfinished header takes no more memory than maxConnections allows for.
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
	time.Sleep(time.Second) // what has been sent is read meanwhile, or the test finds less
	_, most := g.memory()
	t.Logf("%d KiB each", (most-before)>>10/conns)
	if most-before > conns*640<<10 { // twice as much, because garbage counts too
		t.Errorf("%d connections take %d MiB", conns, (most-before)>>20)
	}
}

// TestUnreadListsAreBounded: long lists that clients ask for and never read take no more memory than other
// answers.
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

	waitUntil(t, belowSlowClientTimeout, "there is no room for more", func() bool {
		return g.metricValue(t, `oncelog_requests_refused_for_memory_total{of="answers"}`) > 0
	})

	waitUntil(t, belowSlowClientTimeout, "slow clients make room", func() bool {
		resp, err := http.Get(g.url + path)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
}

// TestLogThatNobodyReads: it stops no request, and says later how many lines were lost. What
// callers without a token ask for adds few.
func TestLogThatNobodyReads(t *testing.T) {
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
	ask := func(path string) error {
		resp, err := client.Get("http://" + g.listen + path)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, resp.Body) // so that the connection is used again
		return errors.Join(err, resp.Body.Close())
	}

	waitUntil(t, startTimeout, "it listens", func() bool { return ask("/nowhere") == nil })
	for range 3000 { // lines that neither the pipe nor the server has room for
		must(t, ask("/nowhere"))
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

	waitUntil(t, startTimeout, "the log has room again", func() bool { return ask("/latest") == nil && current.Load() })
	must(t, cmd.Process.Signal(syscall.SIGTERM))
	must(t, <-ended)
	if text := <-lines; !strings.Contains(text, "log lines were lost") || !strings.Contains(text, `"stopped"`) {
		t.Errorf("the log ends with %s", text[max(0, len(text)-1000):])
	}
}

// TestReaderOfTheLogEnds: the server goes on, as in oncelog serve 2>&1 | tee log.
func TestReaderOfTheLogEnds(t *testing.T) {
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

	waitUntil(t, startTimeout, "it listens", func() bool {
		resp, err := http.Get("http://" + g.listen + "/readyz")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})

	must(t, cmd.Process.Signal(syscall.SIGTERM))
	must(t, cmd.Wait())
}
