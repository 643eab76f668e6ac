package consumer_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
	"github.com/oncelog/oncelog/producer/internal/served"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

// virtual is a server with the topics "in" and "out" that is reached without sockets, so that it works under virtual time. It
// also notes the calls of handlers.
type virtual struct {
	*producer.Client
	t *testing.T
	// serve answers a request. A test may wrap it before workers start.
	serve func(*http.Request) (*http.Response, error)

	mu         sync.Mutex
	calls      []producer.Stored // in the order in which they began
	busy, peak int
	busyKeys   map[string]bool
}

func (v *virtual) RoundTrip(r *http.Request) (*http.Response, error) { return v.serve(r) }

func withVirtual(t *testing.T, partitions int, f func(t *testing.T, v *virtual)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f(t, newVirtual(t, memory.Open(memory.Options{}), partitions))
	})
}

// newVirtual serves an empty engine. It needs a synctest bubble.
func newVirtual(t *testing.T, st store.Engine, partitions int) *virtual {
	t.Helper()
	topics, _ := store.As[store.Topics](st)
	_, errTopic := topics.CreateTopic(t.Context(), "in", partitions, store.DefaultConfig())
	_, errOut := topics.CreateTopic(t.Context(), "out", 2, store.DefaultConfig())
	v := &virtual{t: t, busyKeys: map[string]bool{}, serve: served.InBubble(t, st, server.Options{}).RoundTrip}
	var err error
	v.Client, err = producer.NewClient(served.BubbleURL, producer.WithTransport(v))
	v.must(errors.Join(errTopic, errOut, err))
	return v
}

func (v *virtual) must(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

// send appends a record for each key.
func (v *virtual) send(partition int, keys ...string) {
	v.t.Helper()
	var q openapi.AppendRequest
	for _, key := range keys {
		q.Records = append(q.Records, openapi.AppendRecord{Key: &key, ValueText: new("v")})
	}
	_, err := v.Append(v.t.Context(), "in", partition, q)
	v.must(err)
}

// keys returns n keys, which go round a number of different ones.
func keys(n, different int) (list []string) {
	for i := range n {
		list = append(list, strconv.Itoa(i%different))
	}
	return list
}

func (v *virtual) close() {
	v.t.Helper()
	_, err := v.CloseTopic(v.t.Context(), "in")
	v.must(err)
}

func (v *virtual) position(partition int) openapi.ConsumerPosition {
	v.t.Helper()
	c, err := v.Consumer(v.t.Context(), "in", "c")
	v.must(err)
	return c.Partitions[partition]
}

// records returns what a topic has.
func (v *virtual) records(topic string) (list []producer.Stored) {
	v.t.Helper()
	page, err := v.TopicRecords(v.t.Context(), topic, producer.Read{Limit: 10_000, Exact: true})
	v.must(err)
	for _, r := range page.Records {
		parsed, err := producer.ParseRecord(topic, r.Partition, &r.StoredRecord)
		v.must(err)
		list = append(list, parsed)
	}
	return list
}

// running is a call of Run or Transact.
type running struct {
	cancel func()
	ended  chan error
}

func (r running) stop() error {
	r.cancel()
	return <-r.ended
}

// start runs the consumer "c" with a handler of single records.
func (v *virtual) start(c consumer.Consumer, handle func(context.Context, producer.Stored) error) running {
	ctx, cancel := context.WithTimeout(v.t.Context(), time.Hour)
	r := running{cancel, make(chan error, 1)}
	c.Topic, c.Name = "in", "c"
	go func() {
		defer cancel()
		r.ended <- c.Run(ctx, v.Client, func(ctx context.Context, records []producer.Stored) (err error) {
			if c.Concurrency > 1 && len(records) != 1 {
				v.t.Errorf("a call with %d records", len(records))
			}
			for i := 0; i < len(records) && err == nil; i++ {
				v.note(records[i], +1)
				err = handle(ctx, records[i])
				v.note(records[i], -1)
			}
			return err
		})
	}()
	return r
}

// startTransact is like start. Before it calls handle, it sends the record's partition and offset to the topic "out".
func (v *virtual) startTransact(c consumer.Consumer, handle func(context.Context, producer.Stored) error) running {
	p, err := producer.New(served.BubbleURL, producer.WithTransport(v))
	v.must(err)
	ctx, cancel := context.WithTimeout(v.t.Context(), time.Hour)
	r := running{cancel, make(chan error, 1)}
	c.Topic, c.Name = "in", "c"
	go func() {
		defer cancel()
		err := c.Transact(ctx, p, func(ctx context.Context, tx *producer.Tx, records []producer.Stored) (err error) {
			for i := 0; i < len(records) && err == nil; i++ {
				result := producer.Record{Topic: "out", Partition: new(0), Value: fmt.Appendf(nil, "%d/%d", *records[i].Partition, records[i].Offset)}
				err = errors.Join(tx.Send(result), handle(ctx, records[i]))
			}
			return err
		})
		r.ended <- errors.Join(err, p.Close(context.Background()))
	}()
	return r
}

// note notes that a call begins or ends.
func (v *virtual) note(r producer.Stored, change int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	key := strconv.Itoa(*r.Partition) + "/" + string(r.Key)
	if change > 0 {
		v.calls = append(v.calls, r)
		if v.busyKeys[key] {
			v.t.Errorf("two calls at once for the key %s", key)
		}
	}
	v.busy += change
	v.busyKeys[key], v.peak = change > 0, max(v.peak, v.busy)
}

// called returns the offsets of a partition's calls so far, in order of offset.
func (v *virtual) called(partition int) (list []int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, r := range v.calls {
		if *r.Partition == partition {
			list = append(list, r.Offset)
		}
	}
	slices.Sort(list)
	return list
}

// wantEachOnce expects one call for each of a partition's n records, in order for each key.
func (v *virtual) wantEachOnce(partition, n int) {
	v.t.Helper()
	if list := v.called(partition); len(list) != n || len(slices.Compact(list)) != n {
		v.t.Errorf("partition %d: %d calls for %d records, or one twice", partition, len(list), n)
	}
	last := map[string]int64{}
	for _, r := range v.calls {
		if *r.Partition != partition {
			continue
		}
		if r.Offset < last[string(r.Key)] {
			v.t.Errorf("partition %d: offset %d came after %d, which has the same key", partition, r.Offset, last[string(r.Key)])
		}
		last[string(r.Key)] = r.Offset
	}
}

// taking returns a handler that takes its time.
func taking(d time.Duration) func(context.Context, producer.Stored) error {
	return func(context.Context, producer.Stored) error {
		time.Sleep(d)
		return nil
	}
}

// hangingAt returns a handler that is quick, except that it waits at one offset until its context ends.
func hangingAt(offset int64) func(context.Context, producer.Stored) error {
	return func(ctx context.Context, r producer.Stored) error {
		if r.Offset == offset {
			<-ctx.Done()
			return ctx.Err()
		}
		return nil
	}
}

// seek sets a position, which takes the partition from its holder.
func (v *virtual) seek(ctx context.Context, partition int, offset int64) error {
	_, err := v.CommitPosition(ctx, "in", "c", partition, openapi.CommitRequest{NextOffset: offset})
	return err
}
