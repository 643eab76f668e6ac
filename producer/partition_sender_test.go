package producer_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

func partitionOf(t *testing.T, p *producer.Producer, r producer.Record) int {
	t.Helper()
	f := p.Send(context.Background(), r)
	a, err := f.Wait(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	return a.Partition
}

func TestPartitioners(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()

		for i := range 30 {
			key := fmt.Append(nil, "key-", i)
			if got, want := partitionOf(t, p, producer.Record{Topic: "t", Key: key}), batch.KeyPartition(key, 3); got != want {
				t.Errorf("key %s went to %d, want %d", key, got, want)
			}
		}

		// An empty key is a key.
		if got, want := partitionOf(t, p, producer.Record{Topic: "t", Key: []byte{}}), batch.KeyPartition(nil, 3); got != want {
			t.Errorf("the empty key went to %d, want %d", got, want)
		}
		if got := partitionOf(t, p, producer.Record{Topic: "t", Partition: new(1), Key: []byte("key-0")}); got != 1 {
			t.Errorf("a record that names partition 1 went to %d", got)
		}

		closeProducer(t, p)
		wantFailure(t, p.Send(t.Context(), producer.Record{Topic: "t", Partition: new(-1)}),
			producer.CodeInvalidArgument, openapi.NotApplied)
	})
}

// Records without a key stay together for a batch, and reach all partitions.
func TestStickyPartition(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		h := &hookRecorder{}
		p := w.producer(producer.WithBatchBytes(1000), producer.WithLinger(time.Second), producer.WithHook(h.hook))
		const n = 3000
		for range n { // with framing a hundred bytes each: ten make a batch
			p.Send(t.Context(), producer.Record{Topic: "t", Value: make([]byte, 76)})
		}

		closeProducer(t, p)
		seen := map[int]int{}
		for _, b := range h.done {
			seen[b.Partition] += b.Records
		}
		if len(h.done) > n/8 || len(seen) != 3 || min(seen[0], seen[1], seen[2]) < n/6 {
			t.Errorf("got %d batches with %v records by partition, want at most %d, and at least %d records in each of 3",
				len(h.done), seen, n/8, n/6)
		}
	})
}

func TestUnknownTopic(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()

		wantFailure(t, p.Send(t.Context(), producer.Record{Topic: "u", Key: []byte("k")}), producer.CodeUnknownTopic,
			openapi.NotApplied)
		wantFailure(t, p.Send(t.Context(), producer.Record{Topic: "u", Partition: new(0)}), producer.CodeUnknownTopic,
			openapi.NotApplied)
		wantFailure(t, p.Send(t.Context(), producer.Record{Topic: "t", Partition: new(3)}),
			producer.CodeUnknownPartition, openapi.NotApplied)

		w.createTopic("u")
		want := batch.KeyPartition([]byte("k"), 3)
		if got := partitionOf(t, p, producer.Record{Topic: "u", Key: []byte("k")}); got != want {
			t.Errorf("the record went to partition %d, want %d", got, want)
		}
		if a, err := p.Send(t.Context(), producer.Record{Topic: "u", Partition: new(0)}).Wait(t.Context()); err != nil {
			t.Errorf("Send after the topic was created = %+v, %v, want success", a, err)
		}
		closeProducer(t, p)
	})
}

// The producer uses a topic's new partitions once it has refreshed its metadata.
func TestTopicGrows(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var key []byte
		for i := 0; ; i++ {
			key = fmt.Append(nil, i)
			if batch.KeyPartition(key, 8) > 2 {
				break
			}
		}

		p := w.producer()
		r := producer.Record{Topic: "t", Key: key}
		if got := partitionOf(t, p, r); got > 2 {
			t.Fatalf("the record went to partition %d, want one of the first 3", got)
		}
		w.updateTopic(openapi.PutTopicRequest{Partitions: new(8)})

		time.Sleep(10 * time.Minute)
		partitionOf(t, p, r) // starts the look-up
		time.Sleep(time.Second)
		if got := partitionOf(t, p, r); got <= 2 {
			t.Errorf("the record still goes to partition %d, want a new one", got)
		}
		closeProducer(t, p)
	})
}

func TestSendGivesUpWaitingForMetadata(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault { return fault{loseRequest: r.Op == "topic"} })
		p := w.producer(producer.WithMaxBlock(3 * time.Second))

		start := time.Now()
		wantFailure(t, p.Send(t.Context(), producer.Record{Topic: "t"}), producer.CodeBlocked, openapi.NotApplied)
		if d := time.Since(start); d != 3*time.Second {
			t.Errorf("Send blocked for %v, want 3s", d)
		}
		w.setFaults(nil)
		partitionOf(t, p, producer.Record{Topic: "t"})
		closeProducer(t, p)
	})
}
