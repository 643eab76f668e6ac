package endtoend

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// TestKafkaResume resumes an input with producer.WithResume. Each run is abandoned with records in flight, and the next
// one goes through a gateway that has just started, and so knows only what Kafka has stored.
func TestKafkaResume(t *testing.T) {
	t.Parallel()
	const topic, partitions, total = "resumed", 3, 1200
	k := testCluster(t)
	g := k.startGateway()
	k.createTopics(g, partitions, topic)
	name := "importer-" + rand.Text()

	record := func(prefix string, n int) producer.Record {
		return producer.Record{Topic: topic, Key: fmt.Append(nil, "k", n%37), Value: fmt.Append(nil, prefix, n)}
	}

	// run sends count records, waits for the one at waitAt, and closes the producer under closeCtx.
	run := func(closeCtx context.Context, prefix string, count, waitAt int) error {
		p, err := producer.New(g.url, producer.WithName(name), producer.WithResume(), producer.WithBatchBytes(count))
		must(t, err)
		var awaited producer.Future
		for n := range count {
			if f := p.Send(t.Context(), record(prefix, n)); n == waitAt {
				awaited = f
			}
		}
		_, err = awaited.Wait(t.Context())
		return errors.Join(err, p.Close(closeCtx))
	}

	abandoned, abandon := context.WithCancel(t.Context())
	abandon()
	for _, count := range []int{400, 800} {
		if err := run(abandoned, "r", count, count-200); err != nil && !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		g.restart(true)
	}

	must(t, run(t.Context(), "r", total, 0))
	must(t, run(t.Context(), "r", total, total-1))

	if err := run(t.Context(), "changed", total+100, 0); !errors.Is(err, producer.CodeSequenceReused) {
		t.Errorf("a changed input gets %v, want %v", err, producer.CodeSequenceReused)
	}
	if err := run(t.Context(), "r", total-1, 0); !errors.Is(err, producer.CodeSequenceOverlap) {
		t.Errorf("a shorter input gets %v, want %v", err, producer.CodeSequenceOverlap)
	}

	var want [partitions][]string
	for n := range total {
		r := record("r", n)
		partition := batch.KeyPartition(r.Key, partitions)
		want[partition] = append(want[partition], string(r.Value))
	}
	for partition := range partitions {
		// Kafka shows a transaction's records only some time after it has acknowledged the commit.
		eventually(t, func() error {
			var got []string
			for r, err := range g.client.Read(t.Context(), topic, partition, producer.Read{}) {
				must(t, err)
				got = append(got, string(r.Value))
			}
			return errorUnless(slices.Equal(got, want[partition]), "partition %d has %q, want %q", partition, got, want[partition])
		})
	}
}

// TestKafkaResumeRecognisesKeysOfEarlierRuns repeats keyed appends that have no record key. The first producer routes
// them by their idempotency keys, as a resuming one did before 0.17.
func TestKafkaResumeRecognisesKeysOfEarlierRuns(t *testing.T) {
	t.Parallel()
	const topic = "resumed-keys"
	k := testCluster(t)
	g := k.startGateway()
	k.createTopics(g, 4, topic)

	for run, options := range [][]producer.Option{nil, {producer.WithName("importer-" + rand.Text()), producer.WithResume()}} {
		p, err := producer.New(g.url, options...)
		must(t, err)
		for n := range 8 {
			ack, err := p.Append(t.Context(), producer.Record{Topic: topic, Value: []byte("order")}, fmt.Sprint("order-", n))
			must(t, err)
			if want := run > 0; ack.Duplicate != want {
				t.Errorf("run %d, key %d: got duplicate=%t, want %t", run, n, ack.Duplicate, want)
			}
		}
		must(t, p.Close(t.Context()))
	}
}
