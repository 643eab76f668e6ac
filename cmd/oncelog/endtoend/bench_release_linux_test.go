package endtoend

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
)

// compareWithRelease gives the same work alternately to the current program and to the one that ONCELOG_RELEASE names. Before
// that, it creates a topic t on each server and calls prepare.
func compareWithRelease(b *testing.B, prepare, work func(*serverProcess)) {
	b.Helper()
	program := os.Getenv("ONCELOG_RELEASE")
	if program == "" {
		b.Skip("ONCELOG_RELEASE does not name the program of a release")
	}

	today, release := newServerProcess(b), newUnstartedServer(b)
	release.program = program
	release.start()

	for _, g := range []*serverProcess{today, release} {
		g.createTopic("t", 1, openapi.TopicConfig{})
		prepare(g)
	}

	took := map[*serverProcess]time.Duration{}
	for b.Loop() {
		for _, g := range []*serverProcess{today, release, release, today} {
			start := time.Now()
			work(g)
			took[g] += time.Since(start)
		}
	}
	b.ReportMetric(took[release].Seconds()/took[today].Seconds(), "times-as-fast")
}

// The load of BenchmarkEachAgainstRelease.
const (
	eachConnections = 8
	eachPerRequest  = 500
	eachRecordLen   = 100
)

// BenchmarkEachAgainstRelease stores new records with an idempotency key each.
func BenchmarkEachAgainstRelease(b *testing.B) {
	const requests = 50 // of each connection in one turn
	var ids atomic.Int64
	compareWithRelease(b, func(*serverProcess) {}, func(g *serverProcess) {
		var senders errgroup.Group
		for range eachConnections {
			senders.Go(func() error { return sendEach(g.listen, requests, &ids) })
		}
		if err := senders.Wait(); err != nil {
			b.Fatal(err)
		}
	})
}

// sendEach sends requests of new records over one connection. It only changes the ids in a prepared request, because it
// shares the processors with the server.
func sendEach(address string, requests int, ids *atomic.Int64) error {
	const before, idLen = `{"id":"`, 12
	line := before + strings.Repeat("0", idLen) + `","message":"`
	line += strings.Repeat("x", eachRecordLen-len(line)-len(`"}`)) + "\"}\n"
	request := fmt.Appendf(nil, "POST /topics/t/records?idempotencyKeyFrom=each:/id HTTP/1.1\r\nHost: %s\r\n"+
		"Content-Type: application/x-ndjson\r\nContent-Length: %d\r\n\r\n%s", address, eachPerRequest*len(line),
		strings.Repeat(line, eachPerRequest))
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()

	body, responses := request[len(request)-eachPerRequest*len(line):], bufio.NewReader(conn)
	for range requests {
		first := 1e11 + ids.Add(eachPerRequest) // which has idLen digits
		for i := range eachPerRequest {
			strconv.AppendInt(body[:i*len(line)+len(before)], first+int64(i), 10)
		}
		if _, err := conn.Write(request); err != nil {
			return err
		}

		resp, err := http.ReadResponse(responses, nil)
		if err != nil {
			return err
		}
		if text, err := io.ReadAll(resp.Body); err != nil ||
			!bytes.Contains(text, fmt.Appendf(nil, `"count":%d,"duplicates":0`, eachPerRequest)) {
			return fmt.Errorf("got %s, %w; want %d records stored and no duplicates", text, err, eachPerRequest)
		}
	}

	return nil
}

// BenchmarkCursorReadsAgainstRelease follows the cursors of a topic whose records are from before the server's start.
func BenchmarkCursorReadsAgainstRelease(b *testing.B) {
	const records, pageSize = 2560, 10
	for _, partitions := range []int{1, 256} {
		fill := func(g *serverProcess) {
			g.createTopic("read", partitions, openapi.TopicConfig{})
			for p := range partitions {
				for range records / pageSize / partitions {
					g.appendRecords("read", p, slices.Repeat([]batch.Record{{Value: []byte("a record")}}, pageSize)...)
				}
			}
			g.restart(false)
		}

		b.Run(strconv.Itoa(partitions), func(b *testing.B) {
			compareWithRelease(b, fill, func(g *serverProcess) {
				position := "from=earliest"
				for range records / pageSize {
					body, _ := g.download(fmt.Sprintf("/topics/read/records?limit=%d&%s", pageSize, position))
					_, rest, _ := strings.Cut(body, `"cursor":"`)
					cursor, _, found := strings.Cut(rest, `"`)
					if !found {
						b.Fatalf("got the page %s, want one with a cursor", body)
					}
					position = "cursor=" + cursor
				}
			})
		})
	}
}
