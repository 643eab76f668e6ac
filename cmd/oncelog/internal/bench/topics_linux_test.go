package bench

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

var program = flag.String("program", "", "the oncelog to measure; default: build it")

// programPath returns the program to measure.
func programPath(b *testing.B) string {
	b.Helper()
	if *program != "" {
		return *program
	}
	path := filepath.Join(b.TempDir(), "oncelog")
	if out, err := exec.Command("go", "build", "-o", path, "../..").CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	return path
}

// BenchmarkManyTopics compares a server that has 100,000 idle topics to one that has none. Both are processes of
// their own. Run it with -benchtime 1x.
func BenchmarkManyTopics(b *testing.B) {
	path := programPath(b)
	b.Run("empty", func(b *testing.B) { benchmarkManyTopics(b, path, false) })
	b.Run("written", func(b *testing.B) { benchmarkManyTopics(b, path, true) })
}

// benchmarkManyTopics is for topics that have no records, or one record each, from a producer that is still live.
func benchmarkManyTopics(b *testing.B, path string, written bool) {
	b.Helper()
	const topics, rounds = 100_000, 4
	dir := b.TempDir()
	fill(b, dir, topics, written)
	few, many := newProcess(b, path, b.TempDir()), newProcess(b, path, dir)
	b.ReportMetric(many.started.Seconds(), "s/start")

	const settle, idle = time.Second, 3 * time.Second
	time.Sleep(settle)
	before := many.busy()
	time.Sleep(idle)
	b.ReportMetric(100*float64(many.busy()-before)/float64(idle), "%core-idle")
	b.ReportMetric(float64(many.kib("RssAnon")-few.kib("RssAnon"))/topics, "KiB/topic")
	b.ReportMetric(float64(many.kib("RssFile")-few.kib("RssFile"))/topics, "KiB-mapped/topic")

	var rates [2]float64
	for range rounds {
		for i, p := range []*process{few, many} {
			r, _, err := p.measureAppends(b.Context(), &Load{Connections: 64, RecordBytes: 1 << 10, BatchRecords: 1, Duration: time.Second})
			must(b, err)
			rates[i] += r.RequestsPerSecond
		}
	}
	b.ReportMetric(100*rates[1]/rates[0], "%appends")
	many.kill()
	many.start()
	b.ReportMetric(many.started.Seconds(), "s/start-after-kill")
	b.ReportMetric(0, "ns/op")
}

// fill makes a data directory with many topics. It uses the engine directly, which is quicker.
func fill(b *testing.B, dir string, topics int, written bool) {
	b.Helper()
	s, err := bolt.Open(dir, bolt.Options{})
	must(b, err)
	id, err := s.InitProducer(b.Context(), "")
	must(b, err)
	var work errgroup.Group
	work.SetLimit(500)
	for n := range topics {
		work.Go(func() error {
			a := store.Append{Partition: store.Partition{Topic: fmt.Sprint("customer-", n)}, Producer: &store.ProducerSeq{ID: id.ID}}
			_, err := s.CreateTopic(b.Context(), a.Partition.Topic, 1, store.DefaultConfig())
			if err == nil && written {
				a.Batch = storetest.Texts("x")
				_, err = s.Commit(b.Context(), store.Unit{Appends: []store.Append{a}})
			}
			return err
		})
	}
	must(b, errors.Join(work.Wait(), s.Close()))
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// process is a server with a data directory of its own, and one topic to append to.
type process struct {
	Target
	b         *testing.B
	path, dir string
	flags     []string // of serve
	cmd       *exec.Cmd
	started   time.Duration // how long the last start took
}

func newProcess(b *testing.B, path, dir string, flags ...string) *process {
	b.Helper()
	p := &process{Target: Target{Topic: "appends", Partitions: 1}, b: b, path: path, dir: dir, flags: flags}
	b.Cleanup(p.kill)
	p.start()
	_, err := p.Client.CreateTopic(b.Context(), openapi.CreateTopicRequest{Name: p.Topic})
	must(b, err)
	return p
}

// start returns when the server is ready.
func (p *process) start() {
	file := filepath.Join(p.b.TempDir(), "url")
	p.cmd = exec.Command(p.path, "serve", "--data", p.dir, "--listen", "127.0.0.1:0", "--listen-file", file, "--log-level", "error")
	p.cmd.Args = append(p.cmd.Args, p.flags...)
	p.cmd.Stderr, p.cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	began := time.Now()
	must(p.b, p.cmd.Start())
	for ; time.Since(began) < requestTimeout; time.Sleep(5 * time.Millisecond) {
		if url, err := os.ReadFile(file); err == nil {
			p.URL = strings.TrimSpace(string(url))
			if p.Client, err = producer.NewClient(p.URL); err == nil && p.Client.Ready(p.b.Context()) == nil {
				p.started = time.Since(began)
				return
			}
		}
	}
	p.b.Fatal("the server is not ready")
}

func (p *process) kill() {
	if p.cmd.Process != nil && p.cmd.Process.Kill() == nil {
		_ = p.cmd.Wait() // it reports the kill
	}
}

// busy returns the processor time that the server's threads have used.
func (p *process) busy() (total time.Duration) {
	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.cmd.Process.Pid))
	must(p.b, err)
	if len(files) == 0 {
		p.b.Fatal("this kernel has no schedstat")
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(p.b, err)
		nanos, err := strconv.ParseInt(strings.Fields(string(text))[0], 10, 64)
		must(p.b, err)
		total += time.Duration(nanos)
	}
	return total
}

// kib returns a figure of the server's memory.
func (p *process) kib(name string) int64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	must(p.b, err)
	return parseLeadingInt(regexp.MustCompile(name + `:\s+(\d+)`).FindSubmatch(text)[1])
}
