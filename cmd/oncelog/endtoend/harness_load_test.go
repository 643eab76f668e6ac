package endtoend

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// load is a set of producers that append to the partitions of topic t. They retry after timeouts and retryable errors,
// whatever happens to the server.
type load struct {
	g       *serverProcess
	h       *history
	stop    context.CancelFunc
	workers errgroup.Group
}

// startLoad creates topic t and starts workers with the given request timeout.
func startLoad(t *testing.T, g *serverProcess, workers int, timeout time.Duration) *load {
	t.Helper()
	// Small segments, so that faults also hit segment rolls and their snapshots.
	segment := int64(64 << 10)
	g.createTopic("t", crashPartitions, openapi.TopicConfig{SegmentBytes: &segment})
	return startWorkers(t, g, &history{acked: map[string]int64{}}, workers, timeout)
}

// startWorkers is startLoad for a topic that already exists.
func startWorkers(t *testing.T, g *serverProcess, h *history, workers int, timeout time.Duration) *load {
	t.Helper()
	l := &load{g: g, h: h}
	var ctx context.Context
	ctx, l.stop = context.WithCancel(context.Background())
	t.Cleanup(l.stop)

	for i := range workers {
		w, err := newCrashWorker(t, g, l.h, i, timeout)
		if err != nil {
			t.Fatal(err)
		}
		l.workers.Go(func() error { return w.run(ctx) })
	}
	return l
}

// awaitBatches waits until the given number of further batches has been acknowledged.
func (l *load) awaitBatches(t *testing.T, batches int) {
	t.Helper()
	from := l.h.responseCount()
	eventually(t, func() error {
		got := l.h.responseCount() - from
		return errorUnless(got >= batches, "got %d acknowledged batches, want %d", got, batches)
	})
}

// stopAndCheck stops the load once every batch has been acknowledged. It expects each record to be stored exactly once,
// at the acknowledged offset.
func (l *load) stopAndCheck(t *testing.T) {
	t.Helper()
	l.stop()
	if err := l.workers.Wait(); err != nil {
		t.Fatal(err)
	}
	whole := newLogReader()
	whole.read(t, l.g)
	l.h.check(t, whole.found)
	t.Logf("%d records, acknowledged by %d responses of which %d were duplicates", len(whole.found), l.h.responses,
		l.h.duplicates)
}

func (h *history) responseCount() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.responses
}

// probe is a producer with its own topic, with which a test finds out whether the server accepts writes.
type probe struct {
	g     *serverProcess
	topic string
	pid   int64
	next  int64
	size  int // bytes of each record
}

func newProbe(t *testing.T, g *serverProcess, topic string, size int) *probe {
	t.Helper()
	g.createTopic(topic, 1, openapi.TopicConfig{})
	id, err := g.client.AllocateProducer(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return &probe{g: g, topic: topic, pid: id.PID, size: size}
}

// send appends the next record, or the same again if the last one was not acknowledged.
func (p *probe) send(ctx context.Context) error {
	r, err := p.sendSequence(ctx, p.next)
	if err != nil {
		return err
	}
	if r.BaseOffset == nil || *r.BaseOffset != p.next {
		return fmt.Errorf("record %d: got base offset %v, want %d", p.next, r.BaseOffset, p.next)
	}
	p.next++
	return nil
}

// value returns the value of the record with the given sequence number.
func (p *probe) value(seq int64) string {
	digits := strconv.FormatInt(seq, 10)
	return incompressibleText(seq, max(0, p.size-len(digits))) + digits
}

// sendSequence sends the record with the given sequence number.
func (p *probe) sendSequence(ctx context.Context, seq int64) (openapi.AppendResponse, error) {
	value := p.value(seq)
	return p.g.client.Append(ctx, p.topic, 0, openapi.AppendRequest{
		PID: &p.pid, Epoch: new(int64), BaseSeq: &seq, Records: []openapi.AppendRecord{{ValueText: &value}},
	})
}

// mustSend sends the next record and expects it to be stored.
func (p *probe) mustSend(t *testing.T) {
	t.Helper()
	if err := p.send(t.Context()); err != nil {
		t.Fatalf("record %d: %v", p.next, err)
	}
}

// sendUntilRefused sends up to most records, and expects one to be refused with a retryable error that has the given
// status, code and outcome.
func (p *probe) sendUntilRefused(t *testing.T, most, status int, code producer.Code, outcome openapi.Outcome) {
	t.Helper()
	for range most {
		err := p.send(t.Context())
		if err == nil {
			continue
		}
		e, ok := errors.AsType[*producer.Error](err)
		if !ok || e.Status != status || e.Code != code || e.Outcome != outcome || !e.Retryable {
			t.Fatalf("record %d: %v; want %d %s, %s", p.next, err, status, code, outcome)
		}
		return
	}
	t.Fatalf("all %d appends succeeded, want one to fail with %s", most, code)
}

// wantAllStored expects each record from sequence number from onwards to be stored once and in order, and a retry of
// the last one to be recognized as a duplicate.
func (p *probe) wantAllStored(t *testing.T, from int64) {
	t.Helper()
	for offset := from; offset < p.next; {
		list, err := p.g.client.Records(t.Context(), p.topic, 0, producer.Read{
			Offset: strconv.FormatInt(offset, 10), Limit: 1000, MaxBytes: 1 << 20,
		})
		if err != nil {
			t.Fatalf("read at %d: %v", offset, err)
		}
		if list.HighWatermark < p.next || list.HighWatermark > p.next+1 { // one append may have an unknown outcome
			t.Fatalf("got high watermark %d, want %d or one more", list.HighWatermark, p.next)
		}

		for _, r := range list.Records {
			if r.Offset < p.next && (r.Offset != offset || r.ValueText == nil || *r.ValueText != p.value(offset)) {
				t.Fatalf("got a wrong record at offset %d, want the one that was stored at offset %d", r.Offset, offset)
			}
			offset = r.Offset + 1
		}
	}
	if p.next == 0 {
		return
	}

	if r, err := p.sendSequence(t.Context(), p.next-1); err != nil || !r.Duplicate || r.BaseOffset == nil ||
		*r.BaseOffset != p.next-1 {
		t.Fatalf("retry of record %d = %+v, %v, want a duplicate at its original offset", p.next-1, r, err)
	}
}

// randomSeed returns the value of -faults.seed, or a random seed if that is not set, and logs it.
func randomSeed(t *testing.T) uint64 {
	t.Helper()
	s := *faultsSeed
	if s == 0 {
		s = rand.Uint64()
	}
	t.Logf("-faults.seed=%d", s)
	return s
}

var faultsSeed = flag.Uint64("faults.seed", 0, "seed of the tests with random faults; 0: another one each time")
