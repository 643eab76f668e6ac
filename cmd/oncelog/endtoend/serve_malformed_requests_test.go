package endtoend

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestHalfClosed checks clients that shut down their side of the connection after sending a request. The server
// treats them as gone, so they get a complete response or none. As with any lost response, the append may or may not
// be stored, and a retry finds out.
func TestHalfClosed(t *testing.T) {
	t.Parallel()
	g := newCrowdServer(t)
	producers := crowdSize(t, 200)

	requests := make([]string, producers)
	for i := range requests {
		id, err := g.client.AllocateProducer(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		body := fmt.Sprintf(`{"pid":%d,"epoch":%d,"baseSeq":0,"records":[{"value":%d}]}`, id.PID, id.Epoch, i)
		requests[i] = fmt.Sprintf("POST %s/batches HTTP/1.1\r\nHost: localhost\r\n"+
			"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", crowdPartitionPath, len(body), body)
	}

	var answered atomic.Int64
	send := func(i int, halfClose bool) (string, error) {
		conn, err := net.Dial("tcp", g.listen)
		if err != nil {
			return "", err
		}
		defer conn.Close()

		writeRaw(t, conn, requests[i])
		if halfClose {
			if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
				return "", err
			}
		}

		resp, body, err := readResponse(conn, bufio.NewReader(conn), startTimeout)
		if err == nil && resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("got %s, want 200 OK: %s", resp.Status, body)
		}
		return string(body), err
	}

	runConcurrently(producers, func(i int) {
		switch _, err := send(i, true); {
		case err == nil:
			answered.Add(1)
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF): // no response
		default:
			t.Errorf("half-closed append = %v, want a complete response or none", err)
		}
	})

	var stored atomic.Int64
	runConcurrently(producers, func(i int) {
		body, err := send(i, false)
		if err != nil {
			t.Error(err)
		}
		if strings.Contains(body, `"duplicate":true`) {
			stored.Add(1)
		}
	})

	t.Logf("of %d half-closed appends %d were answered and %d stored", producers, answered.Load(), stored.Load())
	if stored.Load() < answered.Load() {
		t.Errorf("got %d stored appends, want at least the %d acknowledged", stored.Load(), answered.Load())
	}
	if p, err := g.client.Partition(t.Context(), "t", 0); err != nil || p.NextOffset != int64(producers) {
		t.Errorf("got %d records and error %v, want %d, one for each producer", p.NextOffset, err, producers)
	}
	g.awaitRequestMemoryReleased(t)
}

// TestGarbage sends endless headers, bytes that are not HTTP (alone or after a valid request), and a flood of valid
// requests whose responses are never read. Other clients must be served, and memory must stay bounded.
func TestGarbage(t *testing.T) {
	testrun.Long(t)
	g := newCrowdServer(t)
	c := startPoliteClient(t, g)
	junk := make([]byte, 64<<10)
	rand.NewChaCha8([32]byte{1}).Read(junk) //nolint:errcheck // it never fails

	good := "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n"
	kinds := []struct {
		name, text string
		status     int // of the last response; 0 for any, -1 if the server is expected to stop reading
	}{
		{
			"headers above the limit",
			"GET /livez HTTP/1.1\r\nHost: localhost\r\nX-Long: " + strings.Repeat("h", 70<<10) + "\r\n\r\n",
			http.StatusRequestHeaderFieldsTooLarge,
		},
		{
			"many headers",
			"GET /livez HTTP/1.1\r\nHost: localhost\r\n" + strings.Repeat("X-Many: h\r\n", 10_000) + "\r\n",
			http.StatusRequestHeaderFieldsTooLarge,
		},
		{
			"headers without an end", "GET /livez HTTP/1.1\r\nHost: localhost\r\nX-Long: " + strings.Repeat("h", 4<<20),
			http.StatusRequestHeaderFieldsTooLarge,
		},
		{"junk", string(junk), 0},
		{"junk after a request", good + string(junk), 0},
		{"another protocol", good + "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + string(junk[:500]), http.StatusBadRequest},
		{
			"two lengths",
			"POST " + crowdPartitionPath + "/batches HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab",
			http.StatusBadRequest,
		},
		{
			"an endless chunk size",
			"POST " + crowdPartitionPath + "/batches HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n" +
				strings.Repeat("f", 32<<10),
			http.StatusBadRequest,
		},
		{"an append, and junk", rawAppendRequest("stored") + string(junk), 0},
		{"requests and no reader", strings.Repeat(good, 20_000), -1},
	}

	n := crowdSize(t, 200)
	runConcurrently(n, func(i int) {
		conn, err := net.Dial("tcp", g.listen)
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()

		k := kinds[i%len(kinds)]
		deadline := time.Now().Add(startTimeout)
		if k.status < 0 {
			deadline = time.Now().Add(200 * time.Millisecond) // it is not read
		}

		conn.SetDeadline(deadline)                  //nolint:errcheck // it is not closed
		_, writeErr := io.WriteString(conn, k.text) // the server may close before all has been sent
		if k.status <= 0 {
			return
		}

		status := 0
		for r := bufio.NewReader(conn); ; {
			resp, _, err := readResponse(conn, r, startTimeout)
			if err != nil {
				if errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("%s: the connection stays open", k.name)
				}
				break
			}
			if status = resp.StatusCode; resp.Close || status == k.status {
				break
			}
		}

		// A reset can overtake the response when not everything was read.
		if status != k.status && writeErr == nil && len(k.text) < 1<<20 {
			t.Errorf("%s: got status %d, want %d", k.name, status, k.status)
		}
	})

	c.awaitRounds(t, 20)
	c.stopAndCheck(t)
	g.awaitRequestMemoryReleased(t)
	g.wantPeakMemoryAtMost(t, "garbage", 300<<20)
}
