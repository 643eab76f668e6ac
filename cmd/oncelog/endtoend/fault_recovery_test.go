package endtoend

import (
	"context"
	"crypto/rand"
	"flag"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

var recoveryMiB = flag.Int("recovery.mib", 32, "size of the log of TestRecoveryOfLargeLog")

// TestRecoveryOfLargeLog kills a server whose log has many segments. Recovery must replay the batch headers of at
// most one segment.
func TestRecoveryOfLargeLog(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const (
		batchBytes = 1<<20 - 64
		workers    = 4
	)
	batches, segmentBytes := *recoveryMiB, int64(*recoveryMiB)<<20/16
	g := newServerProcess(t)
	g.createTopic("large", 1, openapi.TopicConfig{SegmentBytes: &segmentBytes})

	start := time.Now()
	fillLog(t, g, "large", workers, batches/workers, batchBytes)
	wrote := time.Since(start)
	before, err := g.client.Partition(t.Context(), "large", 0)
	if err != nil {
		t.Fatal(err)
	}

	g.kill()
	start = time.Now()
	g.start()
	ready := time.Since(start)

	after, err := g.client.Partition(t.Context(), "large", 0)
	if err != nil {
		t.Fatal(err)
	}
	if after.NextOffset != before.NextOffset || after.Producers != workers || len(after.Segments) != len(before.Segments) {
		t.Errorf("after the kill, got %+v, want the next offset and segments of %+v, and %d producers",
			after, before, workers)
	}
	if before.Bytes < int64(batches)*batchBytes {
		t.Errorf("the log has %d bytes, want at least %d", before.Bytes, int64(batches)*batchBytes)
	}

	var recovered struct {
		Headers  int64  `json:"replayed.headers"`
		Bytes    int64  `json:"replayed.bytes"`
		Damaged  int64  `json:"snapshots.damaged"`
		Duration string `json:"duration"`
	}
	eventually(t, func() error { return g.logs.find("recovered", &recovered) }) // the line is on its way through a pipe
	if most := segmentBytes / batchBytes; recovered.Headers > most || recovered.Damaged != 0 {
		t.Errorf("got %d replayed headers and %d damaged snapshots, want at most %d and 0",
			recovered.Headers, recovered.Damaged, most)
	}

	t.Logf("a log of %d bytes in %d segments, written in %v; "+
		"recovery replayed %d headers (%d bytes) in %v and was ready after %v",
		before.Bytes, len(before.Segments), wrote.Round(time.Millisecond), recovered.Headers, recovered.Bytes,
		recovered.Duration, ready.Round(time.Millisecond))
}

// fillLog appends batches of one record from several producers.
func fillLog(t *testing.T, g *serverProcess, topic string, workers, batches, size int) {
	t.Helper()
	payload := make([]byte, size)
	_, _ = rand.Read(payload) // never fails
	var b batch.Builder
	b.Add(&batch.Record{Value: payload, ValueForm: batch.FormBytes, Timestamp: batch.NoTimestamp})

	body := b.Build().Bytes
	group, ctx := errgroup.WithContext(t.Context())
	for range workers {
		group.Go(func() error { return fillFrom(ctx, g.client, topic, batches, body) })
	}

	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}
}

func fillFrom(ctx context.Context, client *producer.Client, topic string, batches int, body []byte) error {
	id, err := client.AllocateProducer(ctx)
	if err != nil {
		return err
	}

	for n := range batches {
		s := &producer.Sequence{PID: id.PID, Epoch: id.Epoch, BaseSeq: int64(n)}
		if err := retryTransient(ctx, func() error {
			_, err := client.AppendBatch(ctx, topic, 0, s, body)
			return err
		}); err != nil {
			return err
		}
	}

	return nil
}
