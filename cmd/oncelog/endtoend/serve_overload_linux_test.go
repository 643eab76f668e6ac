package endtoend

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/faultfs"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// tally is what became of appends.
type tally struct {
	stored, refused, failed atomic.Int64
	late                    atomic.Int64 // arrivals that found no connection free
	mu                      sync.Mutex
	took                    []time.Duration // of those refused
	err                     error
}

func (a *tally) fail(err error) {
	a.failed.Add(1)
	a.mu.Lock()
	a.err = err
	a.mu.Unlock()
}

// appender is a connection that appends one record again and again.
type appender struct {
	conn net.Conn
	read *bufio.Reader
}

// append sends one append and counts what becomes of it. A refusal must say when to come
// again.
func (a *appender) append(request string, t *tally) {
	start := time.Now()
	if _, err := a.conn.Write([]byte(request)); err != nil {
		t.fail(err)
		return
	}

	resp, body, err := readResponse(a.conn, a.read, startTimeout)
	switch {
	case err != nil:
		t.fail(err)
	case resp.StatusCode == http.StatusOK:
		t.stored.Add(1)
	case resp.StatusCode == http.StatusServiceUnavailable && resp.Header.Get("Retry-After") != "" &&
		strings.Contains(string(body), `"overloaded"`) && strings.Contains(string(body), `"not-applied"`):
		t.refused.Add(1)
		t.mu.Lock()
		t.took = append(t.took, time.Since(start))
		t.mu.Unlock()
	default:
		t.fail(fmt.Errorf("%s, Retry-After %q: %s", resp.Status, resp.Header.Get("Retry-After"), body))
	}
}

func appenders(t *testing.T, g *serverProcess, n int) []*appender {
	t.Helper()
	all := make([]*appender, n)
	for i := range all {
		conn := g.connect()
		all[i] = &appender{conn, bufio.NewReader(conn)}
	}
	return all
}

// closed lets every connection send its next append as soon as the last one is answered.
func closed(all []*appender, request string, period time.Duration) (*tally, time.Duration) {
	var t tally
	var wait sync.WaitGroup
	start := time.Now()
	for _, a := range all {
		wait.Go(func() {
			for time.Since(start) < period {
				a.append(request, &t)
			}
		})
	}
	wait.Wait()
	return &t, time.Since(start)
}

// open sends appends at a rate, whatever becomes of those before.
func open(all []*appender, request string, rate float64, period time.Duration) (*tally, time.Duration) {
	var t tally
	var wait sync.WaitGroup
	arrivals := make(chan struct{})
	for _, a := range all {
		wait.Go(func() {
			for range arrivals {
				a.append(request, &t)
			}
		})
	}

	start := time.Now()
	for sent := 0; time.Since(start) < period; time.Sleep(time.Millisecond) {
		for due := int(time.Since(start).Seconds() * rate); sent < due; sent++ {
			select {
			case arrivals <- struct{}{}:
			default:
				t.late.Add(1)
			}
		}
	}

	took := time.Since(start)
	close(arrivals)
	wait.Wait()
	return &t, took
}

// overloadRates are for a machine that has nothing else to do.
var overloadRates = flag.Bool("overload.rates", false, "whether the overload tests compare rates")

// TestOverload: a disk that takes its time bounds what the server can store. At ten times
// that rate it stores as much as before, and tells the others early to come again. Those
// have changed nothing.
func TestOverload(t *testing.T) {
	testrun.Long(t)
	const queue, factor = 32, 10
	fs := faultfs.New(t)
	g := newUnstartedServer(t, "--queue-length", strconv.Itoa(queue), "--log-successes", "1")
	g.program, g.data = plainBinary(t), fs.Dir+"/data"
	t.Cleanup(func() { fs.Inject() })

	g.start()
	g.createTopic("t", 1, openapi.TopicConfig{})
	fs.Inject(faultfs.Fault{Kind: faultfs.Sync, Delay: 100 * time.Millisecond})
	all := appenders(t, g, 600)
	request := rawAppendRequest(strings.Repeat("v", 1000))
	period := time.Duration(crowdSize(t, 1500)) * time.Millisecond
	warm, _ := closed(all[:queue], request, 200*time.Millisecond)

	stored, share := warm.stored.Load(), 0.0
	for range 3 { // the machine may have had something else to do all the same
		calm, took := closed(all[:queue], request, period)
		peak := float64(calm.stored.Load()) / took.Seconds()
		storm, took := open(all, request, factor*peak, period)
		goodput := float64(storm.stored.Load()) / took.Seconds()
		offered := float64(storm.stored.Load()+storm.refused.Load()+storm.failed.Load()) / took.Seconds()
		stored += calm.stored.Load() + storm.stored.Load()
		share = goodput / peak
		slices.Sort(storm.took)
		t.Logf("peak %.0f appends a second; at %.1f times that %.0f stored (%.0f %%), %.0f refused a second; %d found no connection free",
			peak, offered/peak, goodput, 100*share, float64(storm.refused.Load())/took.Seconds(), storm.late.Load())
		if len(storm.took) > 0 {
			t.Logf("a refusal took %v, the slowest hundredth %v", storm.took[len(storm.took)/2].Round(time.Microsecond),
				storm.took[len(storm.took)*99/100].Round(time.Microsecond))
		}

		if err := errors.Join(calm.err, storm.err); err != nil {
			t.Fatalf("%d appends were neither stored nor refused properly: %v", calm.failed.Load()+storm.failed.Load(), err)
		}
		if !*overloadRates || share >= 0.8 && storm.refused.Load() > 0 && offered > factor/2*peak {
			break
		}
		share = 0
	}
	if *overloadRates && share == 0 {
		t.Error("goodput went below 80 % of the peak, or the load could not be made")
	}

	fs.Inject()
	g.awaitRequestMemoryReleased(t)
	if p, err := g.client.Partition(t.Context(), "t", 0); err != nil || p.NextOffset != stored {
		t.Errorf("%v: %d records, and %d were acknowledged", err, p.NextOffset, stored)
	}
	g.wantPeakMemoryAtMost(t, "overload", 400<<20)
}

// TestTooManyClients: with ten times the connections that it takes to keep the server busy
// all its processors have to do, it stores as much as with those.
func TestTooManyClients(t *testing.T) {
	testrun.Long(t)
	g := newCrowdServer(t)
	all := appenders(t, g, 640)
	request := rawAppendRequest(strings.Repeat("v", 1000))
	period := 200 * time.Millisecond
	if *overloadRates {
		period = time.Second
	}

	measure := func() float64 {
		calm, took := closed(all[:64], request, period)
		if calm.err != nil {
			t.Fatal(calm.err)
		}
		return float64(calm.stored.Load()) / took.Seconds()
	}

	share, after := 0.0, measure()
	for range 3 {
		before := after
		storm, took := closed(all, request, period)
		goodput := float64(storm.stored.Load()) / took.Seconds()
		after = measure()
		peak := min(before, after) // the machine may have had something else to do
		share = goodput / peak
		t.Logf("64 connections: %.0f appends a second; 640: %.0f stored (%.0f %%), %.0f refused", peak, goodput, 100*share,
			float64(storm.refused.Load())/took.Seconds())
		if err := storm.err; err != nil {
			t.Fatal(err)
		}
		if !*overloadRates || share >= 0.8 {
			break
		}
	}
	if *overloadRates && share < 0.8 {
		t.Errorf("goodput went down to %.0f %% of the peak", 100*share)
	}
	g.awaitRequestMemoryReleased(t)
}

// TestSystemKeepsLittle: what the system keeps of connections counts as the server's memory in a container.
// Neither answers that nobody reads, nor what the server does not read meanwhile, may fill it, also after
// the server has closed the connection.
func TestSystemKeepsLittle(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const most, answers = 20, "GET /openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n"
	body := strings.Repeat("x", 8<<20)
	for name, request := range map[string]string{
		"open":   strings.Repeat(answers, 30),
		"closed": strings.Repeat("GET /static/geist-latin-wght-normal.woff2 HTTP/1.1\r\nHost: localhost\r\n\r\n", 5) + "GET /livez HTTP/1.0\r\n\r\n",
		"sent":   fmt.Sprintf("POST /nowhere HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n", len(body)) + body + strings.Repeat(answers, 30) + body,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newServerWithAuth(t, "--max-connections", strconv.Itoa(most))
			request := []byte(request)
			var all sync.WaitGroup
			for range 5 * most {
				conn := g.connect()
				must(t, conn.SetReadBuffer(4<<10))
				must(t, conn.SetWriteDeadline(time.Now().Add(5*time.Second)))
				all.Go(func() { conn.Write(request) }) // the server stops taking it
			}

			all.Wait()
			time.Sleep(time.Second) // what has been sent is read meanwhile, or the test finds less
			sent, received := g.queued(t)
			t.Logf("%d KiB of answers, %d KiB of requests", sent>>10, received>>10)
			if sent == 0 || max(sent, received) > most*2*socketBuffer {
				t.Errorf("for %d connections", most)
			}
		})
	}
}

// queued is how many bytes of answers and of requests the system keeps of the server's connections.
func (g *serverProcess) queued(t *testing.T) (sent, received int64) {
	t.Helper()
	text, err := os.ReadFile("/proc/net/tcp")
	must(t, err)

	local := fmt.Sprintf(": 0100007F:%04X ", netip.MustParseAddrPort(g.listen).Port())
	seen := map[string]bool{} // the list may repeat a line while other tests open connections
	for line := range strings.Lines(string(text)) {
		_, rest, ok := strings.Cut(line, local)
		if !ok {
			continue
		}
		var state, tx, rx int64
		var remote string
		_, err := fmt.Sscanf(rest, "%s %x %x:%x", &remote, &state, &tx, &rx)
		must(t, err)
		if state != 10 && !seen[remote] { // 10 is the listener's
			sent, received, seen[remote] = sent+tx, received+rx, true
		}
	}

	return sent, received
}

// TestFarAway: somebody whose first request takes long to arrive gets in while somebody else fills all connections with
// long polls, again and again.
func TestFarAway(t *testing.T) {
	const most = 40
	g := newServerWithAuth(t, "--max-connections", strconv.Itoa(most))
	g.createTopic("t", 1, openapi.TopicConfig{})

	greedy := g.createToken("--scope", "consume", "--name", "greedy")
	fill := func() {
		for range 2 * most {
			conn := g.connect()
			fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n", crowdPoll, greedy) // there may be no room
			time.Sleep(time.Millisecond)
		}
	}

	fill()
	far := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	conn, err := far.DialContext(t.Context(), "tcp", g.listen)
	must(t, err)
	defer conn.Close()

	fill()
	conn.Write([]byte("GET /limits HTTP/1.1\r\nHost: localhost\r\n\r\n")) // the connection may have been closed
	if _, _, err := readResponse(conn, bufio.NewReader(conn), startTimeout); err != nil {
		t.Errorf("the connection was replaced: %v", err)
	}
}
