package endtoend

import (
	"context"
	"crypto/rand"
	"flag"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

var recoveryMiB = flag.Int("recovery.mib", 32, "size of the log of TestRecoveryOfLargeLog")

// TestRecoveryOfLargeLog kills a server whose log has many segments. Recovery must have an intact snapshot at the
// start of the last segment, so that it replays the batch headers of only that one.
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

	var recovered recoveredLine
	eventually(t, func() error { return g.logs.find("recovered", &recovered) }) // the line is on its way through a pipe
	if recovered.Partitions != 1 || recovered.Duration == "" {
		t.Errorf(`the log line "recovered" has %+v, want 1 partition and a duration`, recovered)
	}
	if log := g.logs.tail(math.MaxInt); strings.Contains(log, "damaged") {
		t.Errorf("recovery logged damage, want none:\n%s", log)
	}
	expectSnapshotAtLastSegment(t, g, "large", after.Segments)

	t.Logf("a log of %d bytes in %d segments, written in %v; recovery took %v, and the server was ready after %v",
		before.Bytes, len(before.Segments), wrote.Round(time.Millisecond), recovered.Duration,
		ready.Round(time.Millisecond))

	expectReplayOfAtMost(t, g, segmentBytes/batchBytes)
}

// recoveredLine has the fields of the log line "recovered".
type recoveredLine struct {
	Partitions int    `json:"partitions"`
	Snapshots  int    `json:"snapshots"`
	Replayed   int64  `json:"replayed"`
	Duration   string `json:"duration"`
}

// expectReplayOfAtMost kills a server with one partition after a checkpoint, and checks how many appends it replays.
// Without the checkpoint, the number would depend on how much the write-ahead log happens to hold.
func expectReplayOfAtMost(t *testing.T, g *serverProcess, most int64) {
	t.Helper()
	g.createTopic("other", 1, openapi.TopicConfig{})
	g.appendTexts("other", "a")
	_, err := g.client.TakeSnapshots(t.Context(), producer.SnapshotFilter{Topic: "other"}) // waits for a checkpoint
	must(t, err)
	g.kill()
	g.start()

	var got recoveredLine
	eventually(t, func() error {
		err := g.logs.find("recovered", &got)
		return errorUnless(err == nil && got.Partitions == 2, "got the log line %+v, %v; want 2 partitions", got, err)
	})
	if got.Snapshots != 2 || got.Replayed < 1 || got.Replayed > most {
		t.Errorf(`the log line "recovered" has %+v, want 2 snapshots and 1 to %d replayed appends`, got, most)
	}
}

// expectSnapshotAtLastSegment checks that a topic with one partition has the snapshot that was taken when its last
// segment began.
func expectSnapshotAtLastSegment(t *testing.T, g *serverProcess, topic string, segments []openapi.Segment) {
	t.Helper()
	snapshots, err := g.client.Snapshots(t.Context(), producer.SnapshotFilter{Topic: topic}, producer.Page{})
	if err != nil {
		t.Fatal(err)
	}

	start := segments[len(segments)-1].BaseOffset
	isAtStart := func(s openapi.Snapshot) bool { return s.Offset == start && s.Reason == "roll" }
	if !slices.ContainsFunc(snapshots.Items, isAtStart) {
		t.Errorf("got the snapshots %+v, want one from the roll at offset %d", snapshots.Items, start)
	}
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
			_, err := client.AppendBatch(ctx, topic, 0, producer.BatchOptions{Sequence: s}, body)
			return err
		}); err != nil {
			return err
		}
	}

	return nil
}
