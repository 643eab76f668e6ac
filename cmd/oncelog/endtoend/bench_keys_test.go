package endtoend

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
)

// The load of BenchmarkEachAgainstRedis.
const (
	eachConnections = 8
	eachPerRequest  = 500
	eachRecordLen   = 100
	eachRecords     = 1_000_000 // of one round
)

// BenchmarkEachAgainstRedis stores new records with an idempotency key each, alternately in oncelog and in a Redis
// stream that syncs before it responds. It needs redis-server and redis-benchmark, 8.6 or later.
func BenchmarkEachAgainstRedis(b *testing.B) {
	port := startRedis(b)
	g := newServerProcess(b)
	g.createTopic("t", 1, openapi.TopicConfig{})

	var ids atomic.Int64
	var ours, theirs float64 // seconds
	for b.Loop() {
		theirs += eachRecords / redisRate(b, port)
		start := time.Now()
		var senders errgroup.Group
		for range eachConnections {
			senders.Go(func() error { return sendEach(g.listen, eachRecords/eachPerRequest/eachConnections, &ids) })
		}
		if err := senders.Wait(); err != nil {
			b.Fatal(err)
		}
		ours += time.Since(start).Seconds()
	}

	b.ReportMetric(eachRecords*float64(b.N)/ours, "records/s")
	b.ReportMetric(eachRecords*float64(b.N)/theirs, "redis-records/s")
	b.ReportMetric(theirs/ours, "times-as-fast")
}

// sendEach sends requests of new records over one connection. Like redis-benchmark, it only changes the ids in a prepared
// request, because it shares the processors with the server.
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

// startRedis runs Redis until the benchmark ends, and returns its port. It does not rewrite its log in the background,
// which would take processor time from the other side's turn.
func startRedis(b *testing.B) (port string) {
	b.Helper()
	if _, err := exec.LookPath("redis-server"); err != nil {
		b.Skip("redis-server is not installed")
	}

	address := reserveAddress(b)
	host, port, _ := net.SplitHostPort(address)
	cmd := exec.CommandContext(b.Context(), "redis-server", "--bind", host, "--port", port, "--dir", b.TempDir(),
		"--save", "", "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0")
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = cmd.Wait() })

	eventually(b, func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return port
}

// redisRate has redis-benchmark store one round, and returns the records per second.
func redisRate(b *testing.B, port string) float64 {
	b.Helper()
	out, err := exec.CommandContext(b.Context(), "redis-benchmark", "-h", "127.0.0.1", "-p", port, "--csv", "-r", "2000000000",
		"-c", strconv.Itoa(eachConnections), "-P", strconv.Itoa(eachPerRequest), "-n", strconv.Itoa(eachRecords),
		"XADD", "t", "IDMP", "sender", "__rand_int__", "*", "v", strings.Repeat("x", eachRecordLen)).Output()

	rows, errRows := csv.NewReader(bytes.NewReader(out)).ReadAll()
	if err != nil || errRows != nil || len(rows) != 2 {
		b.Fatalf("redis-benchmark = %q, %v (CSV error: %v); want a header and one row", out, err, errRows)
	}

	rate, err := strconv.ParseFloat(rows[1][1], 64)
	if err != nil {
		b.Fatal(err)
	}
	return rate
}

// BenchmarkAppendsAgainstRelease compares single appends, with a producer's sequence and with a key, with those of the
// program that ONCELOG_RELEASE names. The two take turns.
func BenchmarkAppendsAgainstRelease(b *testing.B) {
	program := os.Getenv("ONCELOG_RELEASE")
	if program == "" {
		b.Skip("ONCELOG_RELEASE does not name the program of a release")
	}

	for _, keys := range []string{"--keys=false", "--keys=true"} {
		b.Run(keys[2:], func(b *testing.B) {
			today, release := newServerProcess(b), newUnstartedServer(b)
			release.program = program
			release.start()

			appends := map[*serverProcess]float64{}
			for b.Loop() {
				for _, g := range []*serverProcess{today, release, release, today} {
					var r benchReport
					output := g.oncelog("bench", keys, "--duration", "2s", "--output", "json")
					if err := json.Unmarshal([]byte(output), &r); err != nil {
						b.Fatal(err)
					}
					appends[g] += float64(r.Appends.Requests)
				}
			}
			b.ReportMetric(appends[today]/appends[release], "times-as-fast")
		})
	}
}
