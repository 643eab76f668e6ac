package endtoend

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

var (
	endToEndLines = flag.Int64("endtoend.lines", 3000, "lines of TestExactlyOnceFromEndToEnd")
	endToEndKills = flag.Int64("endtoend.kills", 6, "kills of TestExactlyOnceFromEndToEnd")
)

// transform is what the workers do to a line.
func transform(line string) string { return strings.ToUpper(line) + "!" }

// transformer is the main function of a worker process: it reads one topic and writes to
// another until it is killed. Arguments are the server's URL and the worker's name.
func transformer() {
	p, err := producer.New(os.Args[1])
	if err != nil {
		panic(err)
	}

	c := consumer.Consumer{Topic: "lines", Name: "transformer", Member: os.Args[2], MaxRecords: 40}
	err = c.Transact(context.Background(), p, func(_ context.Context, tx *producer.Tx, records []producer.Stored) error {
		for _, r := range records {
			if err := tx.Send(producer.Record{
				Topic: "results", Partition: r.Partition, Value: []byte(transform(string(r.Value))),
			}); err != nil {
				return err
			}
		}
		return nil
	})
	panic(err)
}

// TestExactlyOnceFromEndToEnd has three workers read, transform and write lines, while they and
// the server are killed. Each line must be there once, in the order of its partition.
func TestExactlyOnceFromEndToEnd(t *testing.T) {
	t.Parallel()
	transformThroughKills(t, 5)
}

// manyWorkerPartitions is more partitions than a worker keeps, so it claims, commits and releases many at a time.
const manyWorkerPartitions = 256

func TestExactlyOnceWithManyPartitions(t *testing.T) {
	t.Parallel()
	transformThroughKills(t, manyWorkerPartitions)
}

func transformThroughKills(t *testing.T, partitions int) {
	t.Helper()
	const workers = 3
	r := rand.New(rand.NewPCG(randomSeed(t), 0))
	g := newServerProcess(t)
	g.createTopic("lines", partitions, openapi.TopicConfig{})
	g.createTopic("results", partitions, openapi.TopicConfig{})
	want := sendRealLines(t, g, "lines", partitions, *endToEndLines)

	processes := make([]*exec.Cmd, workers)
	start := func(i int) {
		processes[i] = exec.Command("transformer", g.url, fmt.Sprint("worker-", i))
		processes[i].Stderr = os.Stderr
		if err := processes[i].Start(); err != nil {
			t.Fatal(err)
		}
	}
	kill := func(i int) {
		processes[i].Process.Kill() //nolint:errcheck // it may have ended, which the lines show
		processes[i].Wait()         //nolint:errcheck // it was killed
	}

	for i := range workers {
		start(i)
		defer func() { kill(i) }()
	}

	for k := range *endToEndKills {
		waitForRecords(t, g, "results", partitions, *endToEndLines*k/(*endToEndKills+1)+r.Int64N(100))
		if i := int(k % (workers + 1)); i < workers {
			kill(i)
			start(i)
		} else {
			g.restart(true)
		}
	}

	waitForRecords(t, g, "results", partitions, *endToEndLines)
	for partition := range partitions {
		if got := storedValues(t, g, "results", partition); !slices.Equal(got, want[partition]) {
			t.Errorf("partition %d: got %d lines that differ from the %d expected", partition, len(got), len(want[partition]))
		}
	}
}

// sendRealLines sends n lines of the standard library's source, and returns the expected results by partition.
func sendRealLines(t *testing.T, g *serverProcess, topic string, partitions int, n int64) [][]string {
	t.Helper()
	source := filepath.Join(t.TempDir(), "source.txt")
	concatenateStandardLibrary(t, source, n)
	text, err := os.ReadFile(source)
	if err != nil {
		t.Fatal(err)
	}

	p, err := producer.New(g.url)
	if err != nil {
		t.Fatal(err)
	}

	results := make([][]string, partitions)
	for i, line := range strings.Split(string(text), "\n")[:n] {
		at := i % partitions
		p.Send(t.Context(), producer.Record{Topic: topic, Partition: &at, Value: []byte(line)})
		results[at] = append(results[at], transform(line))
	}

	if err := p.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	return results
}

// waitForRecords waits until a topic has n records.
func waitForRecords(t *testing.T, g *serverProcess, topic string, partitions int, n int64) {
	t.Helper()
	last, since := int64(-1), time.Now()
	for time.Since(since) < startTimeout {
		stored := g.countRecords(topic, partitions)
		if stored >= n {
			return
		}
		if stored > last {
			last, since = stored, time.Now()
		}
		time.Sleep(5 * time.Millisecond)
	}
	t.Fatalf("topic %s is stuck at %d records, want %d", topic, last, n)
}

func storedValues(t *testing.T, g *serverProcess, topic string, partition int) (values []string) {
	t.Helper()
	for r, err := range g.client.Read(t.Context(), topic, partition, producer.Read{Limit: 10_000}) {
		if err != nil {
			t.Fatal(err)
		}
		values = append(values, string(r.Value))
	}
	return values
}
