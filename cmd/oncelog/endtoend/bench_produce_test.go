package endtoend

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// BenchmarkProduceFile stores a file of a million JSON lines of 100 bytes in five ways, which take turns:
//
//   - with produce;
//   - with produce and the server of the release whose program ONCELOG_RELEASE names;
//   - with produce --idempotency-key-from each:/id;
//   - with curl, which is run once for each MiB and posts it with idempotencyKeyFrom=each:/id;
//   - with a single curl that posts the same requests over one connection.
//
// It reports medians over the rounds, so run it with -benchtime 5x or more. With -short, the file is a tenth as long.
func BenchmarkProduceFile(b *testing.B) {
	program := os.Getenv("ONCELOG_RELEASE")
	if _, err := exec.LookPath("curl"); err != nil || program == "" {
		b.Skip("it needs curl, and the program of a release in ONCELOG_RELEASE")
	}

	lines := 1_000_000
	if testing.Short() {
		lines /= 10
	}

	file, parts := writeJSONLines(b, lines)
	produce := func(program string, flags ...string) func(*serverProcess) {
		return func(g *serverProcess) {
			runWithInput(b, file, program, append([]string{"produce", "t", "--url", g.url}, flags...)...)
		}
	}

	curl := func(requestsPerRun int) func(*serverProcess) {
		return func(g *serverProcess) {
			for some := range slices.Chunk(parts, requestsPerRun) {
				var args []string
				for _, part := range some {
					args = append(args, "--next", "-sS", "--fail-with-body", "-H", "Content-Type: application/x-ndjson",
						"--data-binary", "@"+part, g.url+"/topics/t/records?idempotencyKeyFrom=each:/id")
				}
				runWithInput(b, os.DevNull, "curl", args[1:]...)
			}
		}
	}

	// rate starts a new server each time, so that the background work after one turn does not slow down the next.
	rate := func(server string, store func(*serverProcess)) float64 {
		g := &serverProcess{tb: b, data: filepath.Join(b.TempDir(), "data"), listen: reserveAddress(b), program: server}
		g.start()
		defer os.RemoveAll(g.data)
		defer g.kill()
		g.createTopic("t", 1, openapi.TopicConfig{})

		start := time.Now()
		store(g)
		took := time.Since(start)
		if p, err := g.client.Partition(b.Context(), "t", 0); err != nil || p.NextOffset != int64(lines) {
			b.Fatalf("got %d stored lines, %v; want %d", p.NextOffset, err, lines)
		}
		return float64(lines) / took.Seconds()
	}

	results := map[string][]float64{}
	for b.Loop() {
		plain, release := rate("", produce("oncelog")), rate(program, produce(program))
		keyed := rate("", produce("oncelog", "--idempotency-key-from", "each:/id"))
		curls, oneCurl := rate("", curl(1)), rate("", curl(len(parts)))
		for unit, value := range map[string]float64{
			"lines/s": plain, "times-the-release": plain / release,
			"keyed-lines/s": keyed, "keyed-times-curl": keyed / curls, "keyed-times-one-curl": keyed / oneCurl,
		} {
			results[unit] = append(results[unit], value)
		}
	}

	for unit, values := range results {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
}

// writeJSONLines writes lines of 100 bytes to one file, and again in parts that each fit into a request.
func writeJSONLines(b *testing.B, lines int) (file string, parts []string) {
	b.Helper()
	const length = 100
	var all bytes.Buffer
	for n := range lines {
		start := fmt.Sprintf(`{"id":"e%08d","customer":%d,"level":"info","amount":12.5,"message":"`, n, n%1000)
		all.WriteString(start + strings.Repeat("x", length-len(start)-len("\"}\n")) + "\"}\n")
	}

	dir := b.TempDir()
	write := func(name string, data []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, data, 0o600); err != nil {
			b.Fatal(err)
		}
		return path
	}

	for part := range slices.Chunk(all.Bytes(), defaultLimit/length*length) {
		parts = append(parts, write(fmt.Sprint("part", len(parts)), part))
	}
	return write("all", all.Bytes()), parts
}

// runWithInput runs a program with a file as its standard input.
func runWithInput(b *testing.B, file, program string, args ...string) {
	b.Helper()
	in, err := os.Open(file)
	if err != nil {
		b.Fatal(err)
	}
	defer in.Close()
	cmd := exec.Command(program, args...)
	cmd.Stdin = in
	if out, err := cmd.CombinedOutput(); err != nil {
		b.Fatalf("%s failed: %v\n%s", program, err, out)
	}
}
