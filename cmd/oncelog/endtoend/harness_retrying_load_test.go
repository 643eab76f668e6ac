package endtoend

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// retryingLoad is eight producers that send each record again until some server acknowledges it, and a reader at each
// server. Half of the producers number their records, and the others give them idempotency keys.
type retryingLoad struct {
	t       *testing.T
	servers []*producer.Client
	stop    context.CancelFunc
	running sync.WaitGroup

	acks, duplicates atomic.Int64
	mu               sync.Mutex
	valueAt          map[int64]string // by offset: the value that a producer or a reader has seen there
}

const blindTopic = "orders"

func startBlindLoad(t *testing.T, writer *serverProcess, others ...*serverProcess) *retryingLoad {
	t.Helper()
	writer.createTopic(blindTopic, 1, openapi.TopicConfig{})
	ctx, stop := context.WithCancel(context.Background())
	l := &retryingLoad{t: t, stop: stop, valueAt: map[int64]string{}}
	t.Cleanup(func() { stop(); l.running.Wait() })

	for _, g := range append(others, writer) {
		client, err := producer.NewClient(g.url, producer.WithRequestTimeout(3*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.CloseIdleConnections)
		l.servers = append(l.servers, client)
		l.running.Go(func() { l.read(ctx, client) })
	}

	for i := range 8 {
		pid := int64(-1)
		if i%2 == 0 {
			pid = writer.newManualProducer(blindTopic, 0).pid
		}
		l.running.Go(func() { l.produce(ctx, i, pid) })
	}
	return l
}

// produce finishes its last record when ctx ends, so that every record that was sent is acknowledged.
func (l *retryingLoad) produce(ctx context.Context, number int, pid int64) {
	at := 0
	for seq := int64(0); ctx.Err() == nil; seq++ {
		value := fmt.Sprintf("%d-%d", number, seq)
		limited, cancel := context.WithTimeout(l.t.Context(), startTimeout)
		var ack openapi.AppendResponse
		err := retryTransient(limited, func() (err error) {
			if client := l.servers[at%len(l.servers)]; pid < 0 {
				ack, err = client.AppendBatch(limited, blindTopic, 0, producer.BatchOptions{IdempotencyKey: value}, textBatch(value))
			} else {
				ack, err = client.AppendBatch(limited, blindTopic, 0, producer.BatchOptions{Sequence: &producer.Sequence{PID: pid, BaseSeq: seq}},
					textBatch(value))
			}
			if err != nil {
				at++
				time.Sleep(20 * time.Millisecond) // leave the processor to the server that starts
			}
			return err
		})

		cancel()
		if err != nil || ack.BaseOffset == nil {
			l.t.Errorf("record %s: got %+v, %v; want an offset", value, ack, err)
			return
		}

		l.observe(*ack.BaseOffset, value)
		if l.acks.Add(1); ack.Duplicate {
			l.duplicates.Add(1)
		}
	}
}

func (l *retryingLoad) read(ctx context.Context, client *producer.Client) {
	for offset := int64(0); ctx.Err() == nil; {
		var list openapi.RecordList
		err := retryTransient(ctx, func() (err error) {
			if list, err = client.Records(ctx, blindTopic, 0, producer.Read{
				Offset: strconv.FormatInt(offset, 10), Limit: 10_000, Wait: time.Second,
			}); err != nil {
				time.Sleep(20 * time.Millisecond)
			}
			return err
		})
		if err != nil && ctx.Err() == nil {
			l.t.Errorf("read at %d: %v", offset, err)
			return
		}

		for _, r := range list.Records {
			l.observe(r.Offset, *r.ValueText)
			offset = r.Offset + 1
		}
	}
}

func (l *retryingLoad) observe(offset int64, value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if before, ok := l.valueAt[offset]; ok && before != value {
		l.t.Errorf("offset %d had record %s, and now has %s", offset, before, value)
	}
	l.valueAt[offset] = value
}

// await waits for n more acknowledgements.
func (l *retryingLoad) await(n int64) {
	l.t.Helper()
	n += l.acks.Load()
	for deadline := time.Now().Add(startTimeout); l.acks.Load() < n; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) || l.t.Failed() {
			l.t.Fatalf("got %d acknowledgements, want %d", l.acks.Load(), n)
		}
	}
}

// check ends the load. The log must have every acknowledged record once, at the offset that producers and readers have
// seen, and no other record.
func (l *retryingLoad) check(writer *serverProcess) {
	l.t.Helper()
	l.stop()
	l.running.Wait()

	stored, end := map[string]bool{}, int64(0)
	for more := true; more; {
		list, err := writer.client.Records(l.t.Context(), blindTopic, 0, producer.Read{
			Offset: strconv.FormatInt(end, 10), Limit: 10_000,
		})
		if err != nil {
			l.t.Fatal(err)
		}
		for _, r := range list.Records {
			if value := *r.ValueText; stored[value] || l.valueAt[r.Offset] != value {
				l.t.Errorf("offset %d has record %s, want %q and no duplicate", r.Offset, value, l.valueAt[r.Offset])
			}
			stored[*r.ValueText], end = true, r.Offset+1
		}
		more = end < list.HighWatermark
	}
	if len(stored) != len(l.valueAt) || int64(len(stored)) != l.acks.Load() {
		l.t.Errorf("%d records are stored, but %d were acknowledged and %d seen", len(stored), l.acks.Load(), len(l.valueAt))
	}
	l.t.Logf("%d records, %d of them acknowledged as duplicates", len(stored), l.duplicates.Load())
}
