package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// These are the names of the workloads, which label the rows of the result table.
const (
	oneCaller               = "1 caller waits for each record"
	eightCallers            = "8 callers"
	manyCallers             = "64 callers"
	asyncProduce            = "Nobody waits"
	asyncProducePartitioned = "Nobody waits, 8 partitions"
	reading                 = "Reading"
	scanning                = "Reading with Scan"
	working                 = "A worker that commits after each hundred"
	withBucket              = "64 callers, with a bucket"
)

var loads = []string{oneCaller, eightCallers, manyCallers, asyncProduce, asyncProducePartitioned, reading, scanning, working, withBucket}

const (
	largeBytes   = 1024 // record size in the workloads that wait for each acknowledgement
	smallBytes   = 100  // record size in the asynchronous and read workloads
	asyncRecords = 2_000_000
	loadDuration = 1200 * time.Millisecond
)

// A scenario is a series of workloads that one child process runs against one new topic.
type scenario struct {
	name       string
	partitions int
	run        func(ctx context.Context, c client, measured ratesByLoad) error
}

var scenarios = []scenario{
	{"waiting", 1, func(ctx context.Context, c client, measured ratesByLoad) error {
		var errs [3]error
		measured[oneCaller], errs[0] = measureSyncProduce(ctx, c, 1, loadDuration)
		measured[eightCallers], errs[1] = measureSyncProduce(ctx, c, 8, loadDuration)
		measured[manyCallers], errs[2] = measureSyncProduce(ctx, c, 64, loadDuration)
		return errors.Join(errs[:]...)
	}},
	{"bulk", 1, func(ctx context.Context, c client, measured ratesByLoad) (err error) {
		if measured[asyncProduce], err = measureAsyncProduce(ctx, c); err != nil {
			return err
		}
		l, _ := c.(logClient)
		if measured[reading], err = measureReadRate(ctx, l.readRecords); err != nil {
			return err
		}
		if measured[scanning], err = measureReadRate(ctx, l.scanRecords); err != nil {
			return err
		}
		measured[working], err = measureWorkerRate(ctx, l)
		return err
	}},
	{"spread", 8, func(ctx context.Context, c client, measured ratesByLoad) (err error) {
		measured[asyncProducePartitioned], err = measureAsyncProduce(ctx, c)
		return err
	}},
	{"bucket", 1, func(ctx context.Context, c client, measured ratesByLoad) (err error) {
		measured[withBucket], err = measureSyncProduce(ctx, c, 64, 2*loadDuration)
		return err
	}},
}

// generateJSONValues returns distinct JSON values of size bytes. About half of each is random, so that it
// compresses about as well as a real event.
func generateJSONValues(size int) [][]byte {
	all := make([][]byte, 4096)
	for i := range all {
		var note strings.Builder
		for note.Len() < size {
			note.WriteString(rand.Text() + " was paid by credit card, ")
		}
		head := fmt.Sprintf(`{"order":%d,"state":"paid","note":"`, i)
		all[i] = []byte(head + note.String()[:size-len(head)-2] + `"}`)
	}
	return all
}

// measureSyncProduce returns the records per second of concurrent callers that each wait for a record's
// acknowledgement before sending the next.
func measureSyncProduce(ctx context.Context, c client, callers int, d time.Duration) (float64, error) {
	all := generateJSONValues(largeBytes)
	var stored atomic.Int64
	run := func(d time.Duration) (float64, error) {
		var group errgroup.Group
		start, before := time.Now(), stored.Load()
		for caller := range callers {
			group.Go(func() (err error) {
				for n := caller; err == nil && time.Since(start) < d; n += callers {
					err = c.produceSync(ctx, all[n%len(all)])
					stored.Add(1)
				}
				return err
			})
		}
		err := group.Wait()
		return float64(stored.Load()-before) / time.Since(start).Seconds(), err
	}
	// A short warm-up run opens the connections.
	if _, err := run(d / 10); err != nil {
		return 0, err
	}
	return run(d)
}

// measureAsyncProduce returns the records per second of a caller that does not wait for acknowledgements. The
// timing ends when the last record is stored.
func measureAsyncProduce(ctx context.Context, c client) (float64, error) {
	l, ok := c.(logClient)
	if !ok {
		return 0, errors.New("this client can only wait for each record")
	}
	all := generateJSONValues(smallBytes)
	// One record is sent before the timing starts, to open a connection.
	if err := c.produceSync(ctx, all[0]); err != nil {
		return 0, err
	}
	start := time.Now()
	stored, err := l.produceAsync(ctx, asyncRecords, func(n int) []byte { return all[n%len(all)] })
	if err == nil && stored != asyncRecords {
		err = fmt.Errorf("%d of %d records were stored", stored, asyncRecords)
	}
	return asyncRecords / time.Since(start).Seconds(), err
}

// measureReadRate reads the records that measureAsyncProduce wrote, until their end or a time limit, and
// returns the records per second.
func measureReadRate(ctx context.Context, loop func(context.Context, func(int64, []byte) bool) error) (float64, error) {
	var n int64
	var wrong error
	start := time.Now()
	err := loop(ctx, func(offset int64, value []byte) bool {
		if offset != n || len(value) != smallBytes {
			wrong = fmt.Errorf("record %d has the offset %d and the value %q", n, offset, value)
		}
		n++
		return wrong == nil && n < asyncRecords && (n%1024 != 0 || time.Since(start) < 2*loadDuration)
	})
	return float64(n) / time.Since(start).Seconds(), errors.Join(err, wrong)
}

// measureWorkerRate returns the records per second of one consumer that commits its offsets. The timing starts
// with the first records, because joining a Kafka consumer group is slow.
func measureWorkerRate(ctx context.Context, c logClient) (rate float64, err error) {
	var start time.Time
	done := 0
	err = c.consumeAndCommit(ctx, func(records int) bool {
		if start.IsZero() {
			start = time.Now()
		} else {
			rate = float64(done) / time.Since(start).Seconds()
		}
		done += records
		return done < asyncRecords && time.Since(start) < loadDuration
	})
	return rate, err
}
