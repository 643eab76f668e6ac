package endtoend

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
)

var exportRecords = flag.Int("export.records", 2_000_000, "records in the topic of BenchmarkExport")

// exportMatches is how many records a search of BenchmarkExport finds.
const exportMatches = 40

// BenchmarkExport compares exports with other programs that do the same work. A speed of 1 is that of the other program,
// and more is faster. Run it with -benchtime 1x. It needs curl and zstd, and Postgres for the CSV.
func BenchmarkExport(b *testing.B) {
	n := *exportRecords
	g, values := startServerForExport(b, n)
	curl := func(path string) string { return "curl -fsS '" + g.url + "/topics/t/" + path + "'" }
	b.Run("csv", func(b *testing.B) {
		psql := startPostgres(b)
		timeCommand(b,
			psql+` -c 'CREATE TABLE t (partition int, "offset" bigint, timestamp timestamptz, key text, key_base64 text, form text, value text, content_type text, headers text)'`, "")
		timeCommand(b,
			curl("export.csv?escape=none")+" | "+psql+` -c 'COPY t FROM STDIN (FORMAT csv, HEADER)' -c 'VACUUM FREEZE t' -c CHECKPOINT`, "")
		compareSpeeds(b, "postgres", curl("export.csv")+" | wc -l",
			psql+` -c 'COPY t TO STDOUT (FORMAT csv, HEADER)' | wc -l`, n+1)
	})

	// curl decompresses neither file, and each command counts one response with the status 200.
	b.Run("gzip", func(b *testing.B) {
		const count = " -o /dev/null -w '%{http_code}\\n' | grep -c 200"
		compareSpeeds(b, "plain", curl("export.csv.gz")+count, curl("export.csv")+count, 1)
	})

	grep := "zstdcat " + values + " | grep -cF wanted1"
	b.Run("contains", func(b *testing.B) {
		compareSpeeds(b, "grep", curl("export.ndjson?contains=wanted1")+" | wc -l", grep, exportMatches)
	})

	b.Run("where", func(b *testing.B) {
		compareSpeeds(b, "grep", curl("export.ndjson?where=body:/user=wanted1")+" | wc -l", grep, exportMatches)
	})

	b.Run("consume", func(b *testing.B) {
		compareSpeeds(b, "export", "oncelog consume t -o json --url "+g.url+" | wc -l", curl("export.ndjson")+" | wc -l", n)
	})

	b.Run("memory", func(b *testing.B) {
		tenth, _ := startServerForExport(b, n/10)
		// Both servers export equally many records. After one export of the small topic, the server has not yet made
		// enough garbage for its first collection (see heapBallastBytes), and so would seem to need less.
		small, large := tenth.memoryOfExports(b, 10), g.memoryOfExports(b, 1)
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(small, "MiB-tenth")
		b.ReportMetric(large, "MiB-whole")
		b.ReportMetric(large/small, "whole/tenth")
	})
}

// startServerForExport returns a tidied server with n JSON records of 100 bytes in the topic t, and a zstd file of their
// values.
func startServerForExport(b *testing.B, n int) (g *serverProcess, valuesFile string) {
	b.Helper()
	g = newServerProcess(b)
	g.createTopic("t", 1, openapi.TopicConfig{})
	rnd := rand.New(rand.NewPCG(1, 2))

	var values []byte
	var builder batch.Builder
	for i := range n {
		value := smallEvent(rnd)
		if every := n / exportMatches; i%every == 0 && i/every < exportMatches {
			copy(value, `{"user":"wanted1"`)
		}
		values = append(append(values, value...), '\n')
		builder.Add(&batch.Record{Value: value, ValueForm: batch.FormJSON, Timestamp: batch.NoTimestamp})
		if i%100 == 99 || i == n-1 {
			if _, err := g.client.AppendBatch(b.Context(), "t", 0, nil, builder.Encode().Bytes); err != nil {
				b.Fatal(err)
			}
			builder.Reset()
		}
	}

	g.packAll()
	valuesFile = filepath.Join(b.TempDir(), "values.zst")
	compress := exec.Command("zstd", "-q", "-o", valuesFile)
	compress.Stdin = bytes.NewReader(values)
	if out, err := compress.CombinedOutput(); err != nil {
		b.Fatalf("zstd: %v\n%s", err, out)
	}
	return g, valuesFile
}

// compareSpeeds runs two commands in turn, each of which must print a count, and reports the best time of each.
func compareSpeeds(b *testing.B, other, ours, theirs string, count int) {
	b.Helper()
	best := [2]time.Duration{time.Hour, time.Hour}
	for range 5 {
		for i, command := range []string{ours, theirs} {
			best[i] = min(best[i], timeCommand(b, command, fmt.Sprintln(count)))
		}
	}

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(*exportRecords)/best[0].Seconds(), "records/s")
	b.ReportMetric(float64(*exportRecords)/best[1].Seconds(), other+"-records/s")
	b.ReportMetric(best[1].Seconds()/best[0].Seconds(), "speed/"+other)
}

// timeCommand returns how long a shell command takes. The command must succeed and print want.
func timeCommand(b *testing.B, command, want string) time.Duration {
	b.Helper()
	start := time.Now()
	out, err := exec.Command("bash", "-o", "pipefail", "-c", command).CombinedOutput()
	if err != nil || string(out) != want {
		b.Fatalf("%s = %q, %v; want %q", command, out, err, want)
	}
	return time.Since(start)
}

// memoryOfExports restarts the server, and returns its peak memory in MiB during several exports in a row. That leaves
// out the pages of its mapped file, which belong to the kernel's cache.
func (g *serverProcess) memoryOfExports(b *testing.B, times int) (most float64) {
	b.Helper()
	g.restart(false)
	curl := exec.Command("curl", append([]string{"-fsS"}, slices.Repeat([]string{g.url + "/topics/t/export.csv"}, times)...)...)
	curl.Stdout = io.Discard
	ended := make(chan error, 1)
	go func() { ended <- curl.Run() }()

	for {
		most = max(most, g.anonymousMemory())
		select {
		case <-time.After(5 * time.Millisecond):
		case err := <-ended:
			if err != nil {
				b.Fatal(err)
			}
			return most
		}
	}
}

// anonymousMemory returns the MiB that the server has in memory, without mapped files.
func (g *serverProcess) anonymousMemory() float64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", g.cmd.Process.Pid))
	kib, _ := strconv.ParseFloat(string(regexp.MustCompile(`RssAnon:\s+(\d+)`).FindSubmatch(status)[1]), 64)
	return kib / 1024
}

// startPostgres starts a private instance of Postgres, and returns the command line of a psql that connects to it.
func startPostgres(b *testing.B) string {
	b.Helper()
	installed, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(installed) == 0 {
		b.Skip("Debian's postgresql is not installed")
	}

	bin := installed[len(installed)-1]
	dir, err := os.MkdirTemp("", "oncelog-postgres-") //nolint:usetesting // the user postgres cannot enter b.TempDir
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { os.RemoveAll(dir) })

	var as syscall.SysProcAttr
	if os.Geteuid() == 0 { // Postgres refuses to run as root
		owner, err := user.Lookup("postgres")
		if err != nil {
			b.Fatal(err)
		}
		uid, _ := strconv.Atoi(owner.Uid)
		gid, _ := strconv.Atoi(owner.Gid)
		if err := os.Chown(dir, uid, gid); err != nil {
			b.Fatal(err)
		}
		as.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	}

	program := func(name string, args ...string) {
		cmd := exec.Command(filepath.Join(bin, name), append(args, "-D", dir)...)
		cmd.Dir, cmd.SysProcAttr = dir, &as
		if out, err := cmd.CombinedOutput(); err != nil {
			b.Fatalf("%s failed: %v\n%s", name, err, out)
		}
	}

	_, port, _ := net.SplitHostPort(reserveAddress(b))
	program("initdb", "--no-sync", "--auth=trust", "--username=bench", "--encoding=UTF8", "--locale=C")
	program("pg_ctl", "start", "-l", filepath.Join(dir, "log"), "-o",
		"-h 127.0.0.1 -k '' -c shared_buffers=1GB -c fsync=off -p "+port)
	b.Cleanup(func() { program("pg_ctl", "stop", "-m", "immediate") })
	return filepath.Join(bin, "psql") + " -Xq -v ON_ERROR_STOP=1 -h 127.0.0.1 -U bench -d postgres -p " + port
}
