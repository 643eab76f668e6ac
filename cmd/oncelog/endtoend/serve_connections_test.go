package endtoend

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/host"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// crowd opens n connections, some at a time, and has each greeted.
func (g *serverProcess) crowd(t *testing.T, n int, greet func(i int, conn net.Conn)) []net.Conn {
	t.Helper()
	conns := make([]net.Conn, n)
	runConcurrently(n, func(i int) {
		conn, err := net.Dial("tcp", g.listen)
		if err != nil {
			t.Error(err)
			return
		}
		conns[i] = conn
		greet(i, conn)
	})
	return conns
}

// TestIdleConnections: thousands of connections that do nothing, half of them after a
// request and half from the start.
func TestIdleConnections(t *testing.T) {
	testrun.Long(t)
	n := min(crowdSize(t, testrun.Size(2000, 10_000)), int(min(60_000, host.OpenFiles()/4*3))-200)
	g := newCrowdServer(t, "--max-connections", "60000")
	c := startPoliteClient(t, g)
	c.awaitRounds(t, 10)

	before, _ := g.memory()
	conns := g.crowd(t, n, func(i int, conn net.Conn) {
		if i%2 == 0 {
			return
		}
		writeRaw(t, conn, "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
		if resp, _, err := readResponse(conn, bufio.NewReader(conn), startTimeout); err != nil || resp.StatusCode != http.StatusOK {
			t.Error(resp, err)
		}
	})
	defer closeAll(conns)

	c.awaitRounds(t, 100)
	after, _ := g.memory()
	t.Logf("%d idle connections: %.1f KiB of memory each", n, float64(after-before)/float64(n)/1024)
	if each := (after - before) / int64(n); each > 64<<10 {
		t.Errorf("%d bytes of memory for a connection", each)
	}

	// They are still good.
	for i := 1; i < n; i += n / 20 * 2 {
		writeRaw(t, conns[i], "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
		if resp, _, err := readResponse(conns[i], bufio.NewReader(conns[i]), startTimeout); err != nil ||
			resp.StatusCode != http.StatusOK {
			t.Error(resp, err)
		}
	}
}

func closeAll(conns []net.Conn) {
	for _, c := range conns {
		if c != nil {
			c.Close()
		}
	}
}

// TestIdleConnectionsMakeRoom: where there may be no more connections, the ones that have
// been idle for longest go, and those that work stay.
func TestIdleConnectionsMakeRoom(t *testing.T) {
	const most = 20
	g := newCrowdServer(t, "--max-connections", strconv.Itoa(most))
	working := make([]*net.TCPConn, most/2)
	for i := range working {
		working[i] = g.connect()
		writeRaw(t, working[i], "GET "+crowdPartitionPath+"/records?offset=0&waitMs=60000 HTTP/1.1\r\nHost: localhost\r\n\r\n")
	}

	waitUntil(t, startTimeout, "the long polls are there", func() bool {
		return g.metricValue(t, "oncelog_http_requests_in_flight") == most/2+1
	})

	idle := make([]*net.TCPConn, 3*most)
	for i := range idle {
		idle[i] = g.connect()
		writeRaw(t, idle[i], "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
		if resp, _, err := readResponse(idle[i], bufio.NewReader(idle[i]), startTimeout); err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("connection %d: %v %v", i, resp, err)
		}
	}

	// The last ones may be open, and a few before them: the server may note that a connection is
	// idle after the next one has got its answer.
	closed, want := 0, len(idle)-most/2-5
	for _, conn := range idle[:want] {
		if err := conn.SetReadDeadline(time.Now().Add(startTimeout)); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			closed++
		}
	}
	if closed != want {
		t.Errorf("%d of the %d connections that were idle for longest are closed", closed, want)
	}

	writeRaw(t, idle[len(idle)-1], rawAppendRequest("wakes the long polls"))
	for i, conn := range working {
		if resp, _, err := readResponse(conn, bufio.NewReader(conn), startTimeout); err != nil || resp.StatusCode != http.StatusOK {
			t.Errorf("long poll %d: %v %v", i, resp, err)
		}
	}
}

// TestSlowClients: clients who send the heads of their requests, or the bodies, byte by
// byte, and some who never read their answers.
func TestSlowClients(t *testing.T) {
	testrun.Long(t)
	g := newCrowdServer(t, "--request-memory", "128MiB")
	value := strings.Repeat("v", 1<<20)
	for range 24 {
		conn := g.connect()
		writeRaw(t, conn, rawAppendRequest(value))
		if resp, body, err := readResponse(conn, bufio.NewReader(conn), startTimeout); err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%v %s", err, body)
		}
	}

	c := startPoliteClient(t, g)
	heads, bodies, deaf := crowdSize(t, 300), crowdSize(t, 300), crowdSize(t, 40)
	conns := g.crowd(t, heads+bodies+deaf, func(i int, conn net.Conn) {
		switch {
		case i < heads:
			writeRaw(t, conn, "GET /topics HTTP/1.1\r\nHost: localhost\r\nX-Drip: ")
		case i < heads+bodies:
			writeRaw(t, conn, strings.TrimSuffix(rawAppendRequest(value[:60<<10]), value[:10<<10]))
		default:
			writeRaw(t, conn, "GET "+crowdPartitionPath+"/records?offset=0&maxBytes=33554432&limit=10000 HTTP/1.1\r\nHost: localhost\r\n\r\n")
		}
	})
	defer closeAll(conns)

	for range 10 { // of drops
		for _, conn := range conns[:heads+bodies] {
			conn.Write([]byte("x")) // it may have been cut off
		}
		c.awaitRounds(t, 20)
	}

	t.Logf("with %d slow heads, %d slow bodies and %d who do not read: bodies hold %.0f MiB, answers %.0f MiB", heads,
		bodies, deaf,
		g.metricValue(t, `oncelog_request_memory_bytes{of="bodies"}`)/(1<<20),
		g.metricValue(t, `oncelog_request_memory_bytes{of="answers"}`)/(1<<20))
	c.stopAndCheck(t)
	closeAll(conns)
	g.awaitRequestMemoryReleased(t)
	g.wantPeakMemoryAtMost(t, "slow clients", 500<<20)
}

// TestLongPollsAndStreams: hundreds of each, or a thousand in a long run, wait for one record.
func TestLongPollsAndStreams(t *testing.T) {
	g := newCrowdServer(t)
	polls := crowdSize(t, testrun.Size(200, 1000))
	streams := polls
	before, _ := g.memory()

	conns := g.crowd(t, polls+streams, func(i int, conn net.Conn) {
		switch {
		case i < polls:
			writeRaw(t, conn, "GET "+crowdPartitionPath+"/records?offset=0&waitMs=60000 HTTP/1.1\r\nHost: localhost\r\n\r\n")
		case i%4 == 0: // the status page's
			writeRaw(t, conn, "GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n")
		default:
			writeRaw(t, conn, "GET "+crowdPartitionPath+"/records HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n")
		}
	})
	defer closeAll(conns)

	waitUntil(t, startTimeout, "all of them wait", func() bool {
		return g.metricValue(t, "oncelog_http_requests_in_flight") == float64(len(conns)+1)
	})
	after, _ := g.memory()
	c := startPoliteClient(t, g) // the first thing that it does wakes them all
	start := time.Now()

	runConcurrently(len(conns), func(i int) {
		want := `"offset":0`
		if i >= polls && i%4 == 0 {
			want = `"records":`
		}
		if err := hearsOf(conns[i], want); err != nil {
			t.Errorf("client %d: %v", i, err)
		}
	})

	t.Logf("%d long polls and %d event streams: %.1f KiB of memory each; all woken in %v", polls, streams,
		float64(after-before)/float64(len(conns))/1024, time.Since(start).Round(time.Millisecond))
	c.awaitRounds(t, 20)
	c.stopAndCheck(t)
	closeAll(conns)
	g.awaitRequestMemoryReleased(t)
	g.wantPeakMemoryAtMost(t, "long polls and streams", 400<<20)
}

// hearsOf reads until it has read text.
func hearsOf(conn net.Conn, text string) error {
	if err := conn.SetReadDeadline(time.Now().Add(startTimeout)); err != nil {
		return err
	}

	var got []byte
	buf := make([]byte, 4<<10)
	for !bytes.Contains(got, []byte(text)) {
		n, err := conn.Read(buf)
		got = append(got, buf[:n]...)
		if err != nil {
			return fmt.Errorf("%w after %q", err, got)
		}
	}

	return nil
}

// TestConnectionStorm: thousands of clients come and go, with a reset, in the middle of a
// request, in the middle of a body, before the answer, or not at all.
func TestConnectionStorm(t *testing.T) {
	g := newCrowdServer(t)
	c := startPoliteClient(t, g)
	c.awaitRounds(t, 5)
	var stay sync.Map
	defer stay.Range(func(conn, _ any) bool { conn.(net.Conn).Close(); return true })

	n := crowdSize(t, testrun.Size(1200, 6000))
	start := time.Now()
	runConcurrently(n, func(i int) {
		dialed, err := net.Dial("tcp", g.listen)
		if err != nil {
			t.Error(err)
			return
		}

		conn := dialed.(*net.TCPConn)
		whole := rawAppendRequest(strings.Repeat("v", 1+i%3000))
		switch i % 6 {
		case 0: // nothing is said
		case 1:
			conn.SetLinger(0) //nolint:errcheck // it closes with a reset
			writeRaw(t, conn, whole)
		case 2:
			writeRaw(t, conn, whole[:30])
		case 3:
			writeRaw(t, conn, whole[:len(whole)-1])
		case 4:
			writeRaw(t, conn, whole)
			if resp, body, err := readResponse(conn, bufio.NewReader(conn), startTimeout); err != nil || resp.StatusCode != http.StatusOK {
				t.Errorf("%v %s", err, body)
			}
		default: // half open for the time being
			stay.Store(conn, nil)
			writeRaw(t, conn, whole[:len(whole)-1])
			return
		}
		conn.Close()
	})

	t.Logf("%d connections in %v", n, time.Since(start).Round(time.Millisecond))
	c.awaitRounds(t, 20)
	c.stopAndCheck(t)
	stay.Range(func(conn, _ any) bool { conn.(net.Conn).Close(); return true })
	g.awaitRequestMemoryReleased(t)
	g.wantPeakMemoryAtMost(t, "connection storm", 400<<20)
}
