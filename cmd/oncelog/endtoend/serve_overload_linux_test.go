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

// appendTally counts the outcomes of appends.
type appendTally struct {
	stored, refused, failed atomic.Int64
	late                    atomic.Int64 // arrivals that found no connection free
	mu                      sync.Mutex
	took                    []time.Duration // of those refused
	err                     error
}

func (a *appendTally) fail(err error) {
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

// append sends one append and counts its outcome. A refusal must have a Retry-After header.
func (a *appender) append(request string, t *appendTally) {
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
		t.fail(fmt.Errorf("got %s with Retry-After %q, want 200 or an overload refusal: %s",
			resp.Status, resp.Header.Get("Retry-After"), body))
	}
}

func newAppenders(t *testing.T, g *serverProcess, n int) []*appender {
	t.Helper()
	all := make([]*appender, n)
	for i := range all {
		conn := g.connect()
		all[i] = &appender{conn, bufio.NewReader(conn)}
	}
	return all
}

// runClosedLoop generates closed-loop load: each connection sends its next append as soon as it has a response.
func runClosedLoop(all []*appender, request string, period time.Duration) (*appendTally, time.Duration) {
	var t appendTally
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

// runOpenLoop generates open-loop load: appends arrive at a fixed rate, regardless of earlier responses.
func runOpenLoop(all []*appender, request string, rate float64, period time.Duration) (*appendTally, time.Duration) {
	var t appendTally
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

// overloadRates enables the assertions on throughput, which hold only on an otherwise idle machine.
var overloadRates = flag.Bool("overload.rates", false, "whether the overload tests compare rates")

// TestOverload limits the server's throughput with a slow disk. At ten times that rate, the server must store as
// much as before and refuse the rest early. Refused appends must have no effect.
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
	all := newAppenders(t, g, 600)
	request := rawAppendRequest(strings.Repeat("v", 1000))
	period := time.Duration(crowdSize(t, 1500)) * time.Millisecond
	warm, _ := runClosedLoop(all[:queue], request, 200*time.Millisecond)

	stored, share := warm.stored.Load(), 0.0
	for range 3 { // retry, in case the machine was busy after all
		calm, took := runClosedLoop(all[:queue], request, period)
		peak := float64(calm.stored.Load()) / took.Seconds()
		storm, took := runOpenLoop(all, request, factor*peak, period)
		goodput := float64(storm.stored.Load()) / took.Seconds()
		offered := float64(storm.stored.Load()+storm.refused.Load()+storm.failed.Load()) / took.Seconds()
		stored += calm.stored.Load() + storm.stored.Load()
		share = goodput / peak
		slices.Sort(storm.took)
		t.Logf("peak %.0f appends a second; at %.1f times that %.0f stored (%.0f %%), "+
			"%.0f refused a second; %d found no connection free",
			peak, offered/peak, goodput, 100*share, float64(storm.refused.Load())/took.Seconds(), storm.late.Load())
		if len(storm.took) > 0 {
			t.Logf("a refusal took %v, the 99th percentile %v", storm.took[len(storm.took)/2].Round(time.Microsecond),
				storm.took[len(storm.took)*99/100].Round(time.Microsecond))
		}

		if err := errors.Join(calm.err, storm.err); err != nil {
			t.Fatalf("%d appends were neither stored nor refused properly: %v", calm.failed.Load()+storm.failed.Load(), err)
		}
		overloaded := storm.refused.Load() > 0 && offered > factor/2*peak
		if !*overloadRates || share >= 0.8 && overloaded {
			break
		}
		share = 0
	}
	if *overloadRates && share == 0 {
		t.Error("goodput went below 80 % of the peak, or the load could not be generated")
	}

	fs.Inject()
	g.awaitRequestMemoryReleased(t)
	if p, err := g.client.Partition(t.Context(), "t", 0); err != nil || p.NextOffset != stored {
		t.Errorf("got %d records and error %v, want the %d acknowledged", p.NextOffset, err, stored)
	}
	g.wantPeakMemoryAtMost(t, "overload", 400<<20)
}

// TestTooManyClients checks that throughput holds up with ten times the connections that saturate the server's CPUs.
func TestTooManyClients(t *testing.T) {
	testrun.Long(t)
	g := newCrowdServer(t)
	all := newAppenders(t, g, 640)
	request := rawAppendRequest(strings.Repeat("v", 1000))
	period := 200 * time.Millisecond
	if *overloadRates {
		period = time.Second
	}

	measure := func() float64 {
		calm, took := runClosedLoop(all[:64], request, period)
		if calm.err != nil {
			t.Fatal(calm.err)
		}
		return float64(calm.stored.Load()) / took.Seconds()
	}

	share, after := 0.0, measure()
	for range 3 {
		before := after
		storm, took := runClosedLoop(all, request, period)
		goodput := float64(storm.stored.Load()) / took.Seconds()
		after = measure()
		peak := min(before, after) // the machine may have been busy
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
		t.Errorf("goodput went down to %.0f %% of the peak, want at least 80 %%", 100*share)
	}
	g.awaitRequestMemoryReleased(t)
}

// TestKernelSocketBuffersAreBounded checks that socket buffers stay small, because a container counts them as the server's
// memory. Neither unread responses nor unread requests may fill them, even after the server has closed the
// connection.
func TestKernelSocketBuffersAreBounded(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const maxConns, specRequest = 20, "GET /openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n"
	body := strings.Repeat("x", 8<<20)
	for name, request := range map[string]string{
		"open": strings.Repeat(specRequest, 30),
		"closed": strings.Repeat("GET /static/geist-latin-wght-normal.woff2 HTTP/1.1\r\nHost: localhost\r\n\r\n", 5) +
			"GET /livez HTTP/1.0\r\n\r\n",
		"sent": fmt.Sprintf("POST /nowhere HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n", len(body)) +
			body + strings.Repeat(specRequest, 30) + body,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newServerWithAuth(t, "--max-connections", strconv.Itoa(maxConns))
			request := []byte(request)
			var all sync.WaitGroup
			for range 5 * maxConns {
				conn := g.connect()
				must(t, conn.SetReadBuffer(4<<10))
				must(t, conn.SetWriteDeadline(time.Now().Add(5*time.Second)))
				all.Go(func() { conn.Write(request) }) // the server stops taking it
			}

			all.Wait()
			time.Sleep(time.Second) // let the server read what was sent, or the measurement is too low
			sent, received := g.socketQueueBytes(t)
			t.Logf("%d KiB of responses, %d KiB of requests", sent>>10, received>>10)
			if sent == 0 || max(sent, received) > maxConns*2*socketBuffer {
				t.Errorf("the kernel buffers %d bytes of responses and %d of requests, want some responses and at most %d of each",
					sent, received, maxConns*2*socketBuffer)
			}
		})
	}
}

// socketQueueBytes returns how many bytes of responses and of requests the kernel buffers for the server's connections.
func (g *serverProcess) socketQueueBytes(t *testing.T) (sent, received int64) {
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
		if state != 10 && !seen[remote] { // state 10 is LISTEN
			sent, received, seen[remote] = sent+tx, received+rx, true
		}
	}

	return sent, received
}

// TestDistantClientIsNotEvicted checks that a client whose first request is slow to arrive keeps its connection while another client
// keeps filling all connections with long polls.
func TestDistantClientIsNotEvicted(t *testing.T) {
	const maxConns = 40
	g := newServerWithAuth(t, "--max-connections", strconv.Itoa(maxConns))
	g.createTopic("t", 1, openapi.TopicConfig{})

	greedy := g.createToken("--scope", "consume", "--name", "greedy")
	fill := func() {
		for range 2 * maxConns {
			conn := g.connect()
			// The write may fail if the server has no free connection.
			fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n", crowdPoll, greedy)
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
		t.Errorf("the distant client got %v, want a response", err)
	}
}
