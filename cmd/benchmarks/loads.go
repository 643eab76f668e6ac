package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// These are the names of the workloads, which label the rows of the result table.
const (
	oneCaller               = "1 caller waits for each record"
	eightCallers            = "8 callers"
	manyCallers             = "64 callers"
	manyCallersPartitioned  = "64 callers, keys in 256 partitions"
	asyncProduce            = "Nobody waits"
	asyncProducePartitioned = "Nobody waits, 8 partitions"
	reading                 = "Reading"
	scanning                = "Reading with Scan"
	working                 = "A worker that commits after each hundred"
	withBucket              = "64 callers, with a bucket"

	oneConnection    = "1 connection"
	manyConnections  = "64 connections"
	perProcessorTime = "64 connections, for each second of the server's processor time"
	sharedPartition  = "64 producers on one partition"
	sharedStream     = "64 producers on one Durable Stream"
)

var (
	clientLoads = []string{
		oneCaller,
		eightCallers,
		manyCallers,
		manyCallersPartitioned,
		asyncProduce,
		asyncProducePartitioned,
		reading,
		scanning,
		working,
		withBucket,
	}
	httpLoads = []string{oneConnection, manyConnections, perProcessorTime, sharedPartition, sharedStream}
)

const (
	largeBytes   = 1024 // record size in the workloads that wait for each acknowledgement
	smallBytes   = 100  // record size in the asynchronous and read workloads
	asyncRecords = 2_000_000
	mostCallers  = 64
)

// A scenario is a series of workloads that one child process runs against one new topic.
type scenario struct {
	name       string
	partitions int
	run        func(ctx context.Context, c client, measured ratesByLoad) error
}

var scenarios = slices.Concat(serverScenarios, gatewayScenarios)

var serverScenarios = []scenario{
	{"waiting", 1, func(ctx context.Context, c client, measured ratesByLoad) error {
		var errs [3]error
		measured[oneCaller], errs[0] = measureSyncProduce(ctx, c, 1, *loadDuration)
		measured[eightCallers], errs[1] = measureSyncProduce(ctx, c, 8, *loadDuration)
		measured[manyCallers], errs[2] = measureSyncProduce(ctx, c, mostCallers, *loadDuration)
		return errors.Join(errs[:]...)
	}},
	{"keyed", 256, func(ctx context.Context, c client, measured ratesByLoad) (err error) {
		withKeys := &distinctKeysClient{}
		withKeys.keyedClient, _ = c.(keyedClient)

		// Kafka creates the partitions' files in the background, which must not count against it.
		if _, err := measureSyncProduce(ctx, withKeys, mostCallers, time.Second); err != nil {
			return err
		}
		measured[manyCallersPartitioned], err = measureSyncProduce(ctx, withKeys, mostCallers, *loadDuration)
		return err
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
		measured[withBucket], err = measureSyncProduce(ctx, c, mostCallers, *loadDuration*2)
		return err
	}},
	{"http", 1, func(ctx context.Context, c client, measured ratesByLoad) (err error) {
		if measured[oneConnection], err = measureSyncProduce(ctx, c, 1, *loadDuration); err != nil {
			return err
		}

		busy, err := measureServerLoad(func() (err error) {
			measured[manyConnections], err = measureSyncProduce(ctx, c, mostCallers, *loadDuration)
			return err
		})
		measured[perProcessorTime] = measured[manyConnections] / busy
		return err
	}},
	{"partition", 1, func(ctx context.Context, c client, measured ratesByLoad) (err error) {
		measured[sharedPartition], err = measureSyncProduce(ctx, c, mostCallers, *loadDuration)
		return err
	}},
	{"stream", 1, func(ctx context.Context, c client, measured ratesByLoad) (err error) {
		measured[sharedStream], err = measureSyncProduce(ctx, c, mostCallers, *loadDuration)
		return err
	}},
}

// measureServerLoad returns how many cores the server kept busy, on average, while work ran.
func measureServerLoad(work func() error) (cores float64, err error) {
	start := time.Now()
	before, beforeErr := processorTime(*serverPID)
	workErr := work()
	after, afterErr := processorTime(*serverPID)
	return float64(after-before) / float64(time.Since(start)), errors.Join(beforeErr, workErr, afterErr)
}

// processorTime returns the processor time that a process has used so far, in user and in kernel mode.
func processorTime(pid int) (time.Duration, error) {
	// Linux derives the id of a process's clock from its pid in this way; see clock_getcpuclockid(3).
	const scheduledTime = 2
	var t unix.Timespec
	err := unix.ClockGettime(^int32(pid)<<3|scheduledTime, &t)
	return time.Duration(t.Nano()), err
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
					err = c.produceSync(ctx, caller, all[n%len(all)])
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
	if err := c.produceSync(ctx, 0, all[0]); err != nil {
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
		return wrong == nil && n < asyncRecords && (n%1024 != 0 || time.Since(start) < *loadDuration*2)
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
		return done < asyncRecords && time.Since(start) < *loadDuration
	})
	return rate, err
}
