package kafka_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/kafka"
)

// setQuota limits the bytes per second of all gateways until the end of the test.
func setQuota(t *testing.T, name string, bytesPerSecond float64) {
	t.Helper()
	admin := open(t).Admin()
	alter := func(op kadm.AlterClientQuotaOp) {
		entity := kadm.ClientQuotaEntity{{Type: "client-id", Name: new("oncelog")}}
		entry := kadm.AlterClientQuotaEntry{Entity: entity, Ops: []kadm.AlterClientQuotaOp{op}}
		ctx := context.WithoutCancel(t.Context())
		if _, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry}); err != nil {
			t.Error(err)
		}
	}

	alter(kadm.AlterClientQuotaOp{Key: name, Value: bytesPerSecond})
	t.Cleanup(func() { alter(kadm.AlterClientQuotaOp{Key: name, Remove: true}) })
}

func hasBeenThrottled(s *kafka.Store) bool {
	for _, m := range s.Measures() {
		if m.Name == "kafka_throttled_seconds_total" {
			return m.Value > 0
		}
	}
	return false
}

func TestQuotaForProducersLeavesReadsAlone(t *testing.T) {
	s := open(t)
	busy, quiet := store.Partition{Topic: createTopic(t, s, 1)}, store.Partition{Topic: createTopic(t, s, 1)}
	if _, err := appendWithKey(t, s, quiet, "key", "x"); err != nil {
		t.Fatal(err)
	}
	setQuota(t, "producer_byte_rate", 64<<10)

	var senders sync.WaitGroup
	sending, stop := context.WithTimeout(t.Context(), time.Minute)
	defer senders.Wait()
	defer stop()
	senders.Go(func() {
		for i := 0; sending.Err() == nil; i++ {
			_, _ = appendWithKey(t, s, busy, fmt.Sprint(i), incompressibleText(500_000))
		}
	})
	for !hasBeenThrottled(s) {
		time.Sleep(10 * time.Millisecond)
		if sending.Err() != nil {
			t.Fatal("the metric shows no throttled time after a minute above the quota")
		}
	}

	for range 3 {
		time.Sleep(time.Second) // so that the topic must be looked up again
		if _, err := s.Topic(t.Context(), quiet.Topic); err != nil {
			t.Errorf("a lookup got %v, want success", err)
		}
		if got := readValues(t, s, quiet); len(got) != 1 {
			t.Errorf("a read got %q, want one record", got)
		}
	}
}

// The response to a throttled Fetch is empty. That must neither fail the read nor make it look for a new leader.
func TestThrottledFetchIsRepeated(t *testing.T) {
	s := open(t)
	p := store.Partition{Topic: createTopic(t, s, 1)}
	const records = 6
	for i := range records {
		if _, err := appendWithKey(t, s, p, fmt.Sprint(i), incompressibleText(600_000)); err != nil {
			t.Fatal(err)
		}
	}
	setQuota(t, "consumer_byte_rate", 500_000)

	for range 10 {
		reader := open(t) // a gateway that has no fetched records in memory
		if got := readValues(t, reader, p); len(got) != records {
			t.Fatalf("a read got %d records, want %d", len(got), records)
		}
		if hasBeenThrottled(reader) {
			return
		}
	}
	t.Error("no Fetch was throttled, so the test has shown nothing")
}
