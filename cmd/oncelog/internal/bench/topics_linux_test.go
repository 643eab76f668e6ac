package bench

import (
	"errors"
	"flag"
	"fmt"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

var program = flag.String("program", "", "the oncelog to measure; default: build it")

// BenchmarkManyTopics compares a server that has 100,000 idle topics to one that has none. Both are processes of
// their own. Run it with -benchtime 1x.
func BenchmarkManyTopics(b *testing.B) {
	path := programPath(b)
	b.Run("empty", func(b *testing.B) { benchmarkManyTopics(b, path, false) })
	b.Run("written", func(b *testing.B) { benchmarkManyTopics(b, path, true) })
}

// benchmarkManyTopics measures empty topics or, if written is set, topics with one record from a producer that is
// still live.
func benchmarkManyTopics(b *testing.B, path string, written bool) {
	b.Helper()
	const topics, rounds = 100_000, 4
	dir := b.TempDir()
	createTopics(b, dir, topics, written)
	few, many := startServer(b, path, b.TempDir()), startServer(b, path, dir)
	b.ReportMetric(many.started.Seconds(), "s/start")

	const settle, idle = time.Second, 3 * time.Second
	time.Sleep(settle)
	before := many.cpuTime()
	time.Sleep(idle)
	b.ReportMetric(100*float64(many.cpuTime()-before)/float64(idle), "%core-idle")
	b.ReportMetric(float64(many.memoryKiB("RssAnon")-few.memoryKiB("RssAnon"))/topics, "KiB/topic")
	b.ReportMetric(float64(many.memoryKiB("RssFile")-few.memoryKiB("RssFile"))/topics, "KiB-mapped/topic")

	var rates [2]float64
	for range rounds {
		for i, p := range []*serverProcess{few, many} {
			r, _, err := p.measureAppends(b.Context(),
				&Load{Connections: 64, RecordBytes: 1 << 10, BatchRecords: 1, Duration: time.Second})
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

// createTopics creates a data directory with many topics. It uses the engine directly, which is faster.
func createTopics(b *testing.B, dir string, topics int, written bool) {
	b.Helper()
	s, err := bolt.Open(dir, bolt.Options{})
	must(b, err)
	id, err := s.InitProducer(b.Context(), "")
	must(b, err)

	var work errgroup.Group
	work.SetLimit(500)

	for n := range topics {
		work.Go(func() error {
			a := store.Append{
				Partition: store.Partition{Topic: fmt.Sprint("customer-", n)}, Producer: &store.ProducerSeq{ID: id.ID},
			}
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
