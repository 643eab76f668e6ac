package consumer_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

func TestBurstInManyPartitionsTakesFewRequests(t *testing.T) {
	forEachWorkerKind(t, manyPartitions, func(t *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
		v.delayRequests()
		var calls atomic.Int64
		requests, w := v.countRequests(), start(countingHandler(&calls))
		v.burst(manyPartitions)
		v.wantAfter(time.Second, 0, 0)

		before := requests.total()
		v.burst(manyPartitions)
		v.wantAfter(time.Second, 0, 0)
		if n := requests.total() - before; n > 30 || calls.Load() != 2*manyPartitions {
			t.Errorf("got %d requests and %d calls, want at most 30 and exactly %d", n, calls.Load(), 2*manyPartitions)
		}
		_ = w.stop()
	})
}

func TestHeavyTrafficIsClaimedInsteadOfRead(t *testing.T) {
	withVirtual(t, 8, func(t *testing.T, v *virtualServer) {
		v.delayRequests()
		requests, w := v.countRequests(), v.start(consumer.Consumer{}, sleepingHandler(0))
		sendBursts := func(apart time.Duration) {
			for range 20 {
				v.burst(8)
				time.Sleep(apart)
			}
		}

		sendBursts(20 * time.Millisecond)
		before := requests.reads.Load()
		sendBursts(20 * time.Millisecond)
		if reads := requests.reads.Load() - before; reads > 0 {
			t.Errorf("got %d reads under heavy traffic, want 0", reads)
		}

		sendBursts(500 * time.Millisecond)
		v.wantAfter(0, 0, 8)
		_ = w.stop()
	})
}

func TestSharedCommitCoversAtMostMaxRecords(t *testing.T) {
	withVirtual(t, 80, func(t *testing.T, v *virtualServer) {
		const maxRecords, records = 10, 80 + 5*50
		v.burst(80)
		for partition := 70; partition < 75; partition++ {
			v.send(partition, keys(50, 1)...)
		}
		v.close()
		v.delayRequests()

		var calls, most int64
		v.must(<-v.start(consumer.Consumer{MaxRecords: maxRecords}, func(context.Context, producer.Stored) error {
			calls++
			most = max(most, calls-(records-v.summary().Lag))
			return nil
		}).ended)

		if most > maxRecords {
			t.Errorf("a crash would have repeated %d records, want at most %d", most, maxRecords)
		}
	})
}

func TestBacklogAmongManyPartitionsIsReadUnderOneLease(t *testing.T) {
	for name, c := range map[string]struct{ records, bytes int }{"limit": {3000, 1}, "maxBytes": {9, 100 << 10}} {
		t.Run(name, func(t *testing.T) {
			forEachWorkerKind(t, 80, func(t *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
				v.burst(80)
				requests, w := v.countRequests(), start(sleepingHandler(0))
				v.wantAfter(time.Second, 0, 0)

				var q openapi.AppendRequest
				for _, key := range keys(c.records, c.records) {
					q.Records = append(q.Records, openapi.AppendRecord{Key: &key, ValueText: new(strings.Repeat("v", c.bytes))})
				}
				before := requests.claims.Load()
				_, err := v.Append(t.Context(), "in", 7, q)
				v.must(err)

				v.wantAfter(time.Second, 0, 0)
				if claims := requests.claims.Load() - before; claims > 3 {
					t.Errorf("got %d more claims, want at most two for other partitions and one release", claims)
				}
				_ = w.stop()
			})
		})
	}
}

func TestHangingCallHoldsUpOnlyItsPartition(t *testing.T) {
	forEachWorkerKind(t, manyPartitions, func(t *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
		v.burst(manyPartitions)
		var finished atomic.Int64
		w := start(func(ctx context.Context, r producer.Stored) error {
			if *r.Partition == 70 {
				return hangingAt(0)(ctx, r)
			}
			finished.Add(1)
			return nil
		})

		time.Sleep(400 * time.Millisecond)
		v.wantAfter(0, manyPartitions-finished.Load(), 1)
		_ = w.stop()
	})
}

func TestHandlerThatTurnsSlowGivesUpWaitingPartitions(t *testing.T) {
	for concurrency, takes := range map[int]time.Duration{1: 100 * time.Millisecond, 4: time.Minute} {
		withVirtual(t, manyPartitions, func(t *testing.T, v *virtualServer) {
			v.delayRequests()
			v.burst(manyPartitions)
			w := v.start(consumer.Consumer{Concurrency: concurrency}, func(_ context.Context, r producer.Stored) error {
				if *r.Partition >= 10 {
					time.Sleep(takes)
				}
				return nil
			})

			time.Sleep(500 * time.Millisecond)
			if held := v.summary().Held; held > concurrency+1 {
				t.Errorf("concurrency %d: %d partitions are held, want at most %d", concurrency, held, concurrency+1)
			}
			_ = w.stop()
		})
	}
}

func TestSharedCommitIsRetriedWhole(t *testing.T) {
	forEachWorkerKind(t, manyPartitions, func(t *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
		var attempts, calls atomic.Int64
		v.intercept(`"partition":70,`, func(r *http.Request, forward sendFunc) (*http.Response, error) {
			if attempts.Add(1) <= 2 {
				return proxyResponse(http.StatusBadGateway), nil
			}
			return forward(r)
		})
		v.delayRequests()
		v.burst(manyPartitions)
		v.close()

		v.must(<-start(countingHandler(&calls)).ended)
		if attempts.Load() != 3 || calls.Load() != manyPartitions {
			t.Errorf("got %d attempts and %d calls, want 3 and %d", attempts.Load(), calls.Load(), manyPartitions)
		}
	})
}

func TestRefusedSharedCommitIsResentWithoutTheBlamedPartition(t *testing.T) {
	forEachWorkerKind(t, manyPartitions, func(t *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
		v.delayRequests()
		v.burst(manyPartitions)
		v.close()
		requests := v.countRequests()

		var calls atomic.Int64
		v.must(<-start(func(ctx context.Context, r producer.Stored) error {
			if calls.Add(1) == 50 {
				return v.seek(ctx, *r.Partition, 0)
			}
			return nil
		}).ended)

		commits := requests.singleCommits.Load() + requests.transactions.Load()
		if commits > 20 || calls.Load() != manyPartitions+1 {
			t.Errorf("got %d commits and %d calls, want at most 20 and exactly %d", commits, calls.Load(), manyPartitions+1)
		}
	})
}

func TestRenewalsAreSplitAtTheServersLimit(t *testing.T) {
	const partitions = 1024
	withVirtual(t, partitions, func(t *testing.T, v *virtualServer) {
		v.burst(partitions)
		requests := v.countRequests()
		// A worker keeps the partition of a record that it will retry.
		c := consumer.Consumer{RetryDelay: time.Hour, Lease: 3 * time.Second}
		w := v.start(c, func(context.Context, producer.Stored) error { return errors.New("sorry") })

		v.wantAfter(4*time.Second, partitions, partitions)
		if refused := requests.refused.Load(); refused > 0 {
			t.Errorf("the server has refused %d requests, want 0", refused)
		}
		_ = w.stop()
	})
}

func TestIdleWorkersStartLongJobsTogether(t *testing.T) {
	const workers = 4
	withVirtual(t, 32, func(t *testing.T, v *virtualServer) {
		v.delayRequests()
		var longJobs atomic.Int64
		w := v.start(consumer.Consumer{Workers: workers}, func(_ context.Context, r producer.Stored) error {
			if r.Offset > 0 {
				longJobs.Add(1)
				time.Sleep(3 * time.Second)
			}
			return nil
		})
		v.burst(32)
		v.wantAfter(2*time.Minute, 0, 0)

		var jobs openapi.TransactionRequest
		for partition := range int64(workers) {
			records := []openapi.AppendRecord{{ValueText: new("job")}}
			jobs.Appends = append(jobs.Appends, openapi.TransactionAppend{Topic: "in", Partition: partition, Records: records})
		}
		_, err := v.Transaction(t.Context(), "jobs", jobs)
		v.must(err)

		time.Sleep(100 * time.Millisecond)
		if longJobs.Load() != workers {
			t.Errorf("%d jobs have started, want %d", longJobs.Load(), workers)
		}
		_ = w.stop()
	})
}
