package kafka_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/kafka"
	"github.com/oncelog/oncelog/store/storetest"
)

func addPartitions(t *testing.T, s *kafka.Store, topic string, total int) {
	t.Helper()
	_, err := s.UpdateTopic(t.Context(), topic, func(changed store.Topic) (store.Topic, error) {
		changed.Partitions = total
		return changed, nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// sendOrders appends the records 0 to count-1 with their own keys, and lets the gateway choose the partitions.
func sendOrders(t *testing.T, s *kafka.Store, topic string, count int) {
	t.Helper()
	g := newHTTPGateway(t, s)
	for n := range count {
		status, response := g.do("POST /topics/"+topic+"/records", fmt.Sprint(n), "Idempotency-Key", fmt.Sprint("order-", n))
		if status != 200 {
			t.Fatalf("order %d got %d %s, want 200", n, status, response)
		}
	}
}

func wantRecordCount(t *testing.T, s *kafka.Store, topic string, partitions, want int) {
	t.Helper()
	got := 0
	for n := range partitions {
		got += len(read(t, s, store.Partition{Topic: topic, Number: n}))
	}
	if got != want {
		t.Errorf("the topic has %d records, want %d", got, want)
	}
}

func TestRetryAfterPartitionsAreAddedIsADuplicate(t *testing.T) {
	t.Parallel()
	s, admin := open(t), open(t)
	topic := createTopic(t, s, 2)
	sendOrders(t, s, topic, 20)

	addPartitions(t, admin, topic, 3)
	sendOrders(t, s, topic, 30)
	addPartitions(t, admin, topic, 5)
	sendOrders(t, open(t), topic, 40) // this gateway has never seen fewer partitions
	sendOrders(t, s, topic, 40)
	wantRecordCount(t, s, topic, 5, 40)
}

func TestRetryAfterKafkasToolsHaveAddedPartitionsIsADuplicate(t *testing.T) {
	t.Parallel()
	s, stopped := open(t), open(t)
	topic := createTopic(t, s, 1)
	sendOrders(t, stopped, topic, 20)
	stopped.ShareKeyCounts(t.Context())

	if _, err := s.Admin().UpdatePartitions(t.Context(), 4, topic); err != nil {
		t.Fatal(err)
	}
	createTopic(t, s, 1) // brokers apply changes in order, so they then have the partitions too

	started := open(t)
	sendOrders(t, started, topic, 20)
	wantRecordCount(t, started, topic, 4, 20)
}

func TestKeyInAnEarlierPartitionIsComparedAndLocated(t *testing.T) {
	t.Parallel()
	s := open(t)
	topic := createTopic(t, s, 1)
	added := store.Partition{Topic: topic, Number: 1}
	if _, err := appendWithKey(t, s, store.Partition{Topic: topic}, "key", "x"); err != nil {
		t.Fatal(err)
	}
	addPartitions(t, s, topic, 2)

	if ack, err := appendWithKey(t, s, added, "key", "x"); !ack.Duplicate || ack.Partition == nil || *ack.Partition != 0 {
		t.Errorf("the retry got %+v, %v; want a duplicate in partition 0", ack, err)
	}
	if _, err := appendWithKey(t, s, added, "key", "y"); store.CodeOf(err) != store.CodeKeyReused {
		t.Errorf("another record got %v, want key-reused", err)
	}
	if ack, err := appendWithKey(t, s, added, "new", "x"); err != nil || ack.Duplicate || ack.Partition != nil {
		t.Errorf("a new key got %+v, %v; want it stored in the requested partition", ack, err)
	}
}

func TestKeyInAnEarlierPartitionIsFoundForItsOwner(t *testing.T) {
	t.Parallel()
	s := open(t)
	topic := createTopic(t, s, 1)
	commit := func(u store.Unit, partition int) store.Ack {
		t.Helper()
		u.Key = &store.Key{Text: "key"}
		u.Appends = []store.Append{{Partition: store.Partition{Topic: topic, Number: partition}, Batch: storetest.Texts("x")}}
		acks, err := s.Commit(t.Context(), u)
		if err != nil {
			t.Fatal(err)
		}
		return acks[0]
	}

	commit(store.Unit{Principal: "shop", TopicKeys: true}, 0)
	commit(store.Unit{Principal: "tenant"}, 0)
	addPartitions(t, s, topic, 2)

	for _, u := range []store.Unit{{Principal: "backfill", TopicKeys: true}, {Principal: "tenant"}} {
		if ack := commit(u, 1); !ack.Duplicate {
			t.Errorf("the retry of %s got %+v, want a duplicate", u.Principal, ack)
		}
	}
	if ack := commit(store.Unit{Principal: "another tenant"}, 1); ack.Duplicate || ack.Partition != nil {
		t.Errorf("another tenant's key got %+v, want it stored in the requested partition", ack)
	}
}

func TestKeysAreListedOnlyAFewTimesAndOnlyInAGrownTopic(t *testing.T) {
	t.Parallel()
	s, requests := openCounted(t)
	topic := createTopic(t, s, 1)
	sendOrders(t, s, topic, 10)
	if got := requests.take(kmsg.DescribeProducers); got > 0 {
		t.Errorf("got %d DescribeProducers before the topic has grown, want none", got)
	}

	addPartitions(t, s, topic, 2)
	sendOrders(t, s, topic, 50)
	if got := requests.take(kmsg.DescribeProducers); got < 1 || got > 3 {
		t.Errorf("got %d DescribeProducers, want 1 to 3", got)
	}
}
