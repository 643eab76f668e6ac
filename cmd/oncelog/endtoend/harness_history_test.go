package endtoend

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// history records the acknowledgements that the workers have received.
type history struct {
	mayForgetOffsets bool // the server may no longer know where a repeated batch is
	mu               sync.Mutex
	acked            map[string]int64 // payload → offset
	fresh            []confirmed
	responses        int
	duplicates       int
}

// takeNewlyConfirmed returns the records that have been acknowledged since the last call.
func (h *history) takeNewlyConfirmed() []confirmed {
	h.mu.Lock()
	defer h.mu.Unlock()
	fresh := h.fresh
	h.fresh = nil
	return fresh
}

func (h *history) add(payloads []string, r openapi.AppendResponse) error {
	base := unknownOffset
	if r.BaseOffset != nil {
		base = *r.BaseOffset
	} else if !h.mayForgetOffsets {
		return fmt.Errorf("%s: the offset was forgotten after no more than five batches", payloads[0])
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.responses++
	if r.Duplicate {
		h.duplicates++
	}

	for i, p := range payloads {
		h.acked[p] = base + int64(i)
		h.fresh = append(h.fresh, confirmed{p, base + int64(i)})
	}
	return nil
}

// check compares the records found in the log with the acknowledged ones. The two must be equal, because the workers
// have retried every batch until it was acknowledged.
func (h *history) check(t *testing.T, found map[string]int64) {
	t.Helper()
	if len(found) != len(h.acked) {
		t.Errorf("got %d records in the log, want the %d that were acknowledged", len(found), len(h.acked))
	}
	for p, offset := range h.acked {
		if at, ok := found[p]; !ok || at != offset && offset >= 0 {
			t.Errorf("record %s: got offset %d (found: %t), want the acknowledged offset %d", p, at, ok, offset)
		}
	}
}

// crashWorker is one producer, with a sequence for each partition. It sends up to
// four batches at a time, so that they may overtake each other.
type crashWorker struct {
	client *producer.Client
	pid    int64
	binary bool
	next   [crashPartitions]int64
	h      *history
}

func newCrashWorker(t *testing.T, g *serverProcess, h *history, i int, timeout time.Duration) (*crashWorker, error) {
	t.Helper()
	client, err := producer.NewClient(g.url, append(g.options, producer.WithRequestTimeout(timeout))...)
	if err != nil {
		return nil, err
	}
	t.Cleanup(client.CloseIdleConnections)
	id, err := g.client.AllocateProducer(t.Context()) // g.client has a longer timeout
	return &crashWorker{client: client, pid: id.PID, binary: i%2 == 0, h: h}, err
}

func (w *crashWorker) run(ctx context.Context) error {
	for ctx.Err() == nil {
		partition := rand.IntN(crashPartitions)
		var window errgroup.Group
		for range 1 + rand.IntN(4) {
			baseSeq := w.next[partition]
			payloads := make([]string, 1+rand.IntN(20))
			for i := range payloads {
				payloads[i] = w.payload(partition, baseSeq+int64(i))
			}
			w.next[partition] += int64(len(payloads))
			window.Go(func() error { return w.send(partition, baseSeq, payloads) })
		}

		if err := window.Wait(); err != nil {
			return err
		}
	}

	return nil
}

// payload returns the value of the record with the given sequence number.
func (w *crashWorker) payload(partition int, seq int64) string {
	return fmt.Sprintf("%d/%d/%d", w.pid, partition, seq)
}

// send sends one batch until it is acknowledged. It continues after the load is stopped, so that no batch is left with
// an unknown outcome.
func (w *crashWorker) send(partition int, baseSeq int64, payloads []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	var r openapi.AppendResponse
	err := retryTransient(ctx, func() (err error) {
		if w.binary {
			r, err = w.sendBinary(ctx, partition, baseSeq, payloads)
		} else {
			r, err = w.sendJSON(ctx, partition, baseSeq, payloads)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("pid %d partition %d sequence %d: %w", w.pid, partition, baseSeq, err)
	}

	return w.h.add(payloads, r)
}

func (w *crashWorker) sendBinary(
	ctx context.Context, partition int, baseSeq int64, payloads []string,
) (openapi.AppendResponse, error) {
	var b batch.Builder
	for _, p := range payloads {
		b.Add(&batch.Record{Value: []byte(p), ValueForm: batch.FormText, Timestamp: batch.NoTimestamp})
	}
	s := &producer.Sequence{PID: w.pid, BaseSeq: baseSeq}
	return w.client.AppendBatch(ctx, "t", partition, producer.BatchOptions{Sequence: s}, b.Build().Bytes)
}

func (w *crashWorker) sendJSON(
	ctx context.Context, partition int, baseSeq int64, payloads []string,
) (openapi.AppendResponse, error) {
	r := openapi.AppendRequest{PID: &w.pid, Epoch: new(int64), BaseSeq: &baseSeq}
	for _, p := range payloads {
		r.Records = append(r.Records, openapi.AppendRecord{ValueText: &p})
	}
	return w.client.Append(ctx, "t", partition, r)
}

// logReader reads partitions from where it left off, and checks that offsets and
// sequences have no gap and no repetition.
type logReader struct {
	found map[string]int64 // payload → offset
	parts [crashPartitions]struct {
		offset int64
		next   map[string]int64 // by pid
	}
}

func newLogReader() *logReader {
	l := &logReader{found: map[string]int64{}}
	for n := range l.parts {
		l.parts[n].next = map[string]int64{}
	}
	return l
}

// read reads each partition up to the high watermark of the first response.
func (l *logReader) read(t *testing.T, g *serverProcess) {
	t.Helper()
	for n := range l.parts {
		at := &l.parts[n]
		for end := int64(math.MaxInt64); at.offset < end; {
			r := producer.Read{Offset: strconv.FormatInt(at.offset, 10), Limit: 10_000}
			list, err := g.client.Records(t.Context(), "t", n, r)
			if err != nil {
				t.Fatal(err)
			}
			end = min(end, list.HighWatermark)
			for _, r := range list.Records {
				if r.ValueText == nil {
					t.Fatalf("partition %d: record %d has no text value", n, r.Offset)
				}
				l.checkNext(t, n, r.Offset, *r.ValueText)
			}
		}
	}
}

// checkNext checks that a record is the next one of its partition and of its producer, and remembers it.
func (l *logReader) checkNext(t *testing.T, partition int, offset int64, value string) {
	t.Helper()
	at := &l.parts[partition]
	pid, rest, _ := strings.Cut(value, "/")
	if want := fmt.Sprintf("%d/%d", partition, at.next[pid]); rest != want || offset != at.offset {
		t.Fatalf("partition %d: got %s/%s at offset %d, want %s/%s at offset %d",
			partition, pid, rest, offset, pid, want, at.offset)
	}
	at.offset++
	at.next[pid]++
	l.found[value] = offset
}

const (
	crashWorkers    = 5
	crashPartitions = 3
)

// confirmed is a record with its acknowledged offset.
type confirmed struct {
	payload string
	offset  int64
}

// unknownOffset stands for a base offset that the server has forgotten. It is so low that the offsets of all records of
// the batch are negative.
const unknownOffset = int64(math.MinInt32)
