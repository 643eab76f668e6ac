//go:build unix

package bolt_test

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

// BenchmarkManyKeys uses b.N idempotency keys, in transactions that each use one in a hundred topics; see manyKeys.
//
// Run it and BenchmarkManyRecordKeys with -benchtime 30000000x.
func BenchmarkManyKeys(b *testing.B) {
	r := newRigIn(b, b.TempDir(), bolt.Options{RetentionInterval: time.Second})
	var appends []store.Append
	for n := range store.MaxAppends {
		appends = append(appends, store.Append{Partition: r.createTopic(fmt.Sprint("t", n), nil), Batch: storetest.Texts("x")})
	}
	manyKeys(b, r, 64, store.MaxAppends, func(n int) store.Unit {
		return store.Unit{Key: &store.Key{Text: fmt.Sprint("order-", n)}, Appends: appends}
	})
}

// BenchmarkManyRecordKeys stores b.N records of one byte with an idempotency key each, so nearly all the work is that
// of the index.
func BenchmarkManyRecordKeys(b *testing.B) {
	const perUnit = 500
	r := newRigIn(b, b.TempDir(), bolt.Options{RetentionInterval: time.Second})
	p := r.createTopic("t", nil)
	manyKeys(b, r, 8, perUnit, func(n int) store.Unit { return numberedRecords(p, n, n+perUnit) })
}

// manyKeys commits units until they have used b.N keys. It reports the processor time for a key, merges included: in the
// first tenth, and how many times that it is in the last tenth and in all. It also reports the space of a key, and how
// long the next start takes.
func manyKeys(b *testing.B, r *rig, workers, keysPerUnit int, unit func(firstKey int) store.Unit) {
	b.Helper()
	defer r.close()
	var used atomic.Int64
	filters := 0 // that a look-up tries, before the merger has caught up
	useUpTo := func(keys int) (processor float64) {
		before := processorTime()
		var all sync.WaitGroup
		for range workers {
			all.Go(func() {
				for used.Load() < int64(keys) {
					if _, err := r.Commit(ctx, unit(int(used.Add(int64(keysPerUnit))))); err != nil {
						b.Error(err)
						return
					}
				}
			})
		}

		all.Wait()
		filters = max(filters, r.Slices().MostFilters)
		r.maintainKeys()
		return float64(processorTime() - before)
	}

	first, middle, last := useUpTo(b.N/10), useUpTo(b.N/10*9), useUpTo(b.N)
	b.StopTimer()
	_, pages := r.KeyBytes()
	r.close()
	r.Store = nil
	runtime.GC() // pools are emptied only by the second one
	before, start := heapInUse(), time.Now()
	r.open()
	b.ReportMetric(time.Since(start).Seconds(), "s/start")
	b.ReportMetric(float64(heapInUse()-before)/float64(b.N), "memory-B/key")
	b.ReportMetric(float64(pages)/float64(b.N), "disk-B/key")
	b.ReportMetric(first*10/float64(b.N), "cpu-ns/key-at-first")
	b.ReportMetric(float64(filters), "filters")
	b.ReportMetric(last/first, "last/first")
	b.ReportMetric((first+middle+last)/10/first, "all/first")
}

func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkShortKeys uses two million keys of one second within a minute, while a webhook arrives each second. It reports
// the space that they take at most, and after how many minutes of a simulated clock it is free.
func BenchmarkShortKeys(b *testing.B) {
	const seconds, perSecond, free = 60, 35_000, 256 << 10
	for b.Loop() {
		clock := storetest.NewClock()
		r := newRigIn(b, b.TempDir(), bolt.Options{Now: clock.Now})
		short := r.createTopic("short", func(c *store.Config) { c.IdempotencyMs = 1000 })

		hooks := r.createTopic("hooks", func(c *store.Config) { c.IdempotencyMs = 31 * 24 * time.Hour.Milliseconds() })
		second, most := 0, 0
		for pages := 0; second < seconds || pages > free && second < 3*3600; second++ {
			if second < seconds {
				r.appendWithIdempotencyKeys(short, second*perSecond, (second+1)*perSecond)
			}
			r.appendWithIdempotencyKeys(hooks, second, second+1)
			clock.Add(time.Second)
			if err := r.Sweep(ctx); err != nil {
				b.Fatal(err)
			}
			r.WaitForMerger()
			_, pages = r.KeyBytes()
			most = max(most, pages)
		}

		r.close()
		b.ReportMetric(float64(most)/(1<<20), "most-MiB")
		b.ReportMetric(float64(second-seconds)/60, "minutes-until-free")
	}
}
