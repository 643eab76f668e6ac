package endtoend

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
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

// BenchmarkPackedReadsAgainstRelease reads a packed topic from its start, as binary batches.
func BenchmarkPackedReadsAgainstRelease(b *testing.B) {
	batches, _ := encodeEventBatches(scaled(5000), 1, webhookEvents(b))
	pack := func(g *serverProcess) {
		g.load(batches, false, func(n int) bool { return n < len(batches) }, func(int) {})
		g.packAll()
	}

	compareWithRelease(b, pack, func(g *serverProcess) {
		for cursor, more := "", true; more; {
			page, err := g.client.ReadBatches(b.Context(), "t", 0, producer.Read{Cursor: cursor, Limit: 10_000})
			if err != nil {
				b.Fatal(err)
			}
			cursor, more = page.Cursor, page.NextOffset < page.HighWatermark
		}
	})
}
