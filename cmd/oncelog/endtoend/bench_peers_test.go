package endtoend

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
)

// The load of the benchmarks in this file: each connection sends one record of 1 KiB, and waits for the response.
const (
	raceConnections = 64
	raceTurn        = 2 * time.Second
)

var raceRecord = strings.Repeat("v", 1024)

// racer is one of the servers that a benchmark compares. The load generator speaks each protocol by hand, because it
// shares the processors with the servers, and client libraries differ too much in what they cost.
type racer struct {
	name, address string
	// greet, if set, prepares a new connection. No two connections have the same id.
	greet func(c *bufio.ReadWriter, id int64) error
	// send writes the nth record of a connection. stored reads the response, and fails unless the record was new.
	send   func(c *bufio.Writer, id, n int64)
	stored func(c *bufio.Reader) error
}

// BenchmarkSingleAppendsAgainstPeers stores single records that are synced and deduplicated. It compares the program in
// ONCELOG_PROGRAM, or else this one, with each of these that is there: the release in ONCELOG_RELEASE, nats-server with
// JetStream, and redis-server 8.6 or later.
func BenchmarkSingleAppendsAgainstPeers(b *testing.B) {
	racers := []racer{keyedRacer(b, "oncelog", os.Getenv("ONCELOG_PROGRAM"))}
	if program := os.Getenv("ONCELOG_RELEASE"); program != "" {
		racers = append(racers, keyedRacer(b, "release", program))
	}
	if _, err := exec.LookPath("nats-server"); err == nil {
		racers = append(racers, natsRacer(b))
	}
	if _, err := exec.LookPath("redis-server"); err == nil {
		racers = append(racers, redisRacer(b))
	}
	race(b, racers...)
}

// BenchmarkDurableAgainstRelease compares numbered appends to Durable Streams, one stream for each connection, with those
// of the release in ONCELOG_RELEASE.
func BenchmarkDurableAgainstRelease(b *testing.B) {
	program := os.Getenv("ONCELOG_RELEASE")
	if program == "" {
		b.Skip("ONCELOG_RELEASE does not name the program of a release")
	}
	race(b, durableRacer(b, "oncelog", os.Getenv("ONCELOG_PROGRAM")), durableRacer(b, "release", program))
}

// BenchmarkDurableFirstWrite measures a producer's first write after a restart, in a stream of 60,000 records and in one
// that is ten times as long.
func BenchmarkDurableFirstWrite(b *testing.B) {
	g := newUnstartedServer(b, "--durable-streams")
	g.program = os.Getenv("ONCELOG_PROGRAM")
	g.start()

	next := map[string]int{}
	timeRequest := func(method, stream, body string, want int) float64 {
		r, _ := http.NewRequestWithContext(b.Context(), method, g.url+"/v1/stream/"+stream, strings.NewReader(body))
		r.Header = http.Header{"Content-Type": {"application/json"}}
		if method == http.MethodPost {
			r.Header["Producer-Id"] = []string{"p"}
			r.Header["Producer-Epoch"] = []string{"0"}
			r.Header["Producer-Seq"] = []string{strconv.Itoa(next[stream])}
			next[stream]++
		}
		start := time.Now()
		response, err := http.DefaultClient.Do(r)
		if err != nil || response.Body.Close() != nil || response.StatusCode != want {
			b.Fatalf("%s %s = %+v, %v; want the status %d", method, stream, response, err, want)
		}
		return time.Since(start).Seconds()
	}

	records := "[" + strings.Repeat(`"`+raceRecord[:100]+`",`, 5999) + "0]"
	for stream, writes := range map[string]int{"warm-up": 0, "short": 10, "long": 100} {
		timeRequest(http.MethodPut, stream, "", http.StatusCreated)
		for range writes {
			timeRequest(http.MethodPost, stream, records, http.StatusOK)
		}
	}

	var short, long []float64
	for b.Loop() {
		g.restart(false)
		timeRequest(http.MethodPost, "warm-up", "0", http.StatusOK) // the first write after a start also marks the file as open
		short = append(short, timeRequest(http.MethodPost, "short", "0", http.StatusOK))
		long = append(long, timeRequest(http.MethodPost, "long", "0", http.StatusOK))
	}

	b.ReportMetric(1000*medianOfFloats(short), "short-ms")
	b.ReportMetric(1000*medianOfFloats(long), "long-ms")
}

// race gives each racer one turn in each iteration. It reports the median rates, and for each racer but the first, the
// median of how many times as fast the first one was in the same iteration.
func race(b *testing.B, racers ...racer) {
	b.Helper()
	var ids atomic.Int64
	rates := make([][]float64, len(racers))
	for round := 0; b.Loop(); round++ {
		for turn := range racers {
			i := (round + turn) % len(racers) // so that nobody always follows the same racer
			rate, err := racers[i].run(&ids)
			if err != nil {
				b.Fatalf("%s: %v", racers[i].name, err)
			}
			rates[i] = append(rates[i], rate)
		}
	}

	for i := range racers {
		b.ReportMetric(medianOfFloats(rates[i]), racers[i].name+"/s")
		if i == 0 {
			continue
		}
		var ratios []float64
		for round, rate := range rates[i] {
			ratios = append(ratios, rates[0][round]/rate)
		}
		b.ReportMetric(medianOfFloats(ratios), "x-"+racers[i].name)
		b.Logf("against %s: from %.2f to %.2f", racers[i].name, slices.Min(ratios), slices.Max(ratios))
	}
}

func medianOfFloats(values []float64) float64 {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}

// run sends records for one turn, and returns how many were stored per second.
func (r *racer) run(ids *atomic.Int64) (float64, error) {
	var stored atomic.Int64
	var senders errgroup.Group
	start := time.Now()
	for range raceConnections {
		senders.Go(func() error {
			id := ids.Add(1)
			return r.connect(id, func(c *bufio.ReadWriter) (err error) {
				for n := int64(0); err == nil && time.Since(start) < raceTurn; n++ {
					r.send(c.Writer, id, n)
					if err = c.Flush(); err == nil {
						err = r.stored(c.Reader)
					}
					stored.Add(1)
				}
				return err
			})
		})
	}

	err := senders.Wait()
	return float64(stored.Load()) / time.Since(start).Seconds(), err
}

func (r *racer) connect(id int64, use func(*bufio.ReadWriter) error) error {
	conn, err := net.Dial("tcp", r.address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		return err
	}

	c := bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriter(conn))
	if r.greet != nil {
		if err := r.greet(c, id); err != nil {
			return err
		}
	}
	return use(c)
}

// readExpectedLine reads up to the first line with the prefix. It fails unless that line contains has and not lacks.
func readExpectedLine(c *bufio.Reader, prefix, has, lacks string) error {
	for {
		line, err := c.ReadSlice('\n')
		switch {
		case err != nil:
			return err
		case !bytes.HasPrefix(line, []byte(prefix)):
		case !bytes.Contains(line, []byte(has)) || bytes.Contains(line, []byte(lacks)):
			return fmt.Errorf("got the response %q, want one with %q and without %q", line, has, lacks)
		default:
			return nil
		}
	}
}

func keyedRacer(b *testing.B, name, program string) racer {
	b.Helper()
	g := newUnstartedServer(b)
	g.program = program
	g.start()
	g.createTopic("t", 1, openapi.TopicConfig{})

	return racer{
		name: name, address: g.listen,
		send: func(c *bufio.Writer, id, n int64) {
			fmt.Fprintf(c, "POST /topics/t/records HTTP/1.1\r\nHost: %s\r\nContent-Type: application/octet-stream\r\n"+
				"Content-Length: %d\r\nIdempotency-Key: %d-%d\r\n\r\n%s", g.listen, len(raceRecord), id, n, raceRecord)
		},
		stored: func(c *bufio.Reader) error { return readExpectedLine(c, "{", `"duplicate":false`, `"status"`) },
	}
}

func durableRacer(b *testing.B, name, program string) racer {
	b.Helper()
	g := newUnstartedServer(b, "--durable-streams")
	g.program = program
	g.start()

	const head = "%s /v1/stream/%d HTTP/1.1\r\nHost: %s\r\nContent-Type: text/plain\r\n"
	return racer{
		name: name, address: g.listen,
		greet: func(c *bufio.ReadWriter, id int64) error {
			fmt.Fprintf(c, head+"Content-Length: 0\r\n\r\n", http.MethodPut, id, g.listen)
			if err := c.Flush(); err != nil {
				return err
			}
			return readExpectedLine(c.Reader, "HTTP/", " 201 ", " 200 ")
		},
		send: func(c *bufio.Writer, id, n int64) {
			fmt.Fprintf(c, head+"Content-Length: %d\r\nProducer-Id: p\r\nProducer-Epoch: 0\r\nProducer-Seq: %d\r\n\r\n%s",
				http.MethodPost, id, g.listen, len(raceRecord), n, raceRecord)
		},
		stored: func(c *bufio.Reader) error { return readExpectedLine(c, "HTTP/", " 200 ", " 204 ") },
	}
}

func redisRacer(b *testing.B) racer {
	b.Helper()
	return racer{
		name: "redis", address: "127.0.0.1:" + startRedis(b),
		send: func(c *bufio.Writer, id, n int64) {
			key := fmt.Sprintf("%d-%d", id, n)
			fmt.Fprintf(c,
				"*8\r\n$4\r\nXADD\r\n$1\r\nt\r\n$4\r\nIDMP\r\n$1\r\np\r\n$%d\r\n%s\r\n$1\r\n*\r\n$1\r\nv\r\n$%d\r\n%s\r\n",
				len(key), key, len(raceRecord), raceRecord)
		},
		stored: func(c *bufio.Reader) error {
			if err := readExpectedLine(c, "", "$", "ERR"); err != nil { // the length of the entry's id
				return err
			}
			return readExpectedLine(c, "", "-", "ERR")
		},
	}
}

// natsRacer runs a NATS server with one stream, which syncs before it responds.
func natsRacer(b *testing.B) racer {
	b.Helper()
	address, dir := reserveAddress(b), b.TempDir()
	config := filepath.Join(dir, "nats.conf")
	if err := os.WriteFile(config,
		fmt.Appendf(nil, "listen: %q\njetstream { store_dir: %q, sync_interval: always }\n", address, dir), 0o600); err != nil {
		b.Fatal(err)
	}

	cmd := exec.CommandContext(b.Context(), "nats-server", "--config", config)
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = cmd.Wait() })

	r := racer{
		name: "nats", address: address,
		greet: func(c *bufio.ReadWriter, id int64) error {
			_, err := fmt.Fprintf(c, `CONNECT {"verbose":false,"headers":true}`+"\r\nSUB answers.%d 1\r\n", id)
			return err
		},
		send: func(c *bufio.Writer, id, n int64) {
			header := fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: %d-%d\r\n\r\n", id, n)
			fmt.Fprintf(c, "HPUB t answers.%d %d %d\r\n%s%s\r\n", id, len(header), len(header)+len(raceRecord), header,
				raceRecord)
		},
		stored: func(c *bufio.Reader) error { return readExpectedLine(c, `{"`, `{"stream":"t"`, "duplicate") },
	}

	create := func(c *bufio.ReadWriter) error {
		const stream = `{"name":"t","subjects":["t"],"storage":"file"}`
		fmt.Fprintf(c, "PUB $JS.API.STREAM.CREATE.t answers.0 %d\r\n%s\r\n", len(stream), stream)
		if err := c.Flush(); err != nil {
			return err
		}
		return readExpectedLine(c.Reader, `{"`, `"created"`, `"error"`)
	}

	eventually(b, func() error { return r.connect(0, create) })
	return r
}
