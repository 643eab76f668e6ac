package kafka_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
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
	s := open(t)
	topic := createTopic(t, s, 1)
	sendOrders(t, s, topic, 20)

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
	if got := requests.take(kmsg.DescribeProducers); got < 1 || got > 2 {
		t.Errorf("got %d DescribeProducers, want 1 or 2", got)
	}
}

// appendByKey appends a record as a client does that has hashed its key with the given number of partitions. It returns
// the partition that has the record.
func appendByKey(t *testing.T, s *kafka.Store, topic, key string, knownPartitions int) (int, error) {
	t.Helper()
	p := store.Partition{Topic: topic, Number: batch.KeyPartition([]byte(key), knownPartitions)}
	acks, err := s.Commit(t.Context(), store.Unit{
		Key: &store.Key{Text: key}, RouteBy: []byte(key), Appends: []store.Append{{Partition: p, Batch: storetest.Texts(key)}},
	})
	if err != nil || acks[0].Partition == nil {
		return p.Number, err
	}
	return *acks[0].Partition, nil
}

func TestKeyGoesToOnePartitionWhateverCountTheClientKnows(t *testing.T) {
	t.Parallel()
	s := open(t)
	topic := createTopic(t, s, 2)
	addPartitions(t, s, topic, 5)

	for n := range 20 {
		key := fmt.Sprint("order-", n)
		for _, known := range []int{2, 5, 9} {
			got, err := appendByKey(t, s, topic, key, known)
			if want := batch.KeyPartition([]byte(key), 5); err != nil || got != want {
				t.Fatalf("%s, hashed with %d partitions, got partition %d, %v; want %d", key, known, got, err, want)
			}
		}
	}
	wantRecordCount(t, s, topic, 5, 20)
}

// One gateway has a client that knows the new partitions. The other has no reason to look the topic up.
func TestRetriesThroughTwoGatewaysAreDuplicatesWhilePartitionsAreAdded(t *testing.T) {
	aware, unaware := open(t), open(t)
	topic := createTopic(t, aware, 2)
	var sent, known atomic.Int64
	known.Store(2)

	// Each retry follows the response to its first attempt.
	send := func() (partition int, err error) {
		n := sent.Add(1)
		gateways := []*kafka.Store{aware, unaware, aware}[n%2:][:2]
		for _, s := range gateways {
			partitions := map[*kafka.Store]int{aware: int(known.Load()), unaware: 2}[s]
			if partition, err = appendByKey(t, s, topic, fmt.Sprint("order-", n), partitions); err != nil {
				return 0, err
			}
		}
		return partition, nil
	}
	if _, err := send(); err != nil {
		t.Fatal(err)
	}

	var senders errgroup.Group
	for range 4 {
		senders.Go(func() error {
			for inNewPartitions := 0; inNewPartitions < 20; {
				partition, err := send()
				if err != nil {
					return err
				}
				if partition >= 2 {
					inNewPartitions++
				}
			}
			return nil
		})
	}

	if _, err := aware.Admin().UpdatePartitions(t.Context(), 5, topic); err != nil {
		t.Fatal(err)
	}
	known.Store(5)
	if err := senders.Wait(); err != nil {
		t.Fatal(err)
	}
	wantRecordCount(t, aware, topic, 5, int(sent.Load()))
}

// A busy machine can delay the polls of the settings topic, and the gateway then looks the topic up instead.
func TestOccasionalAppendWithAKeyTakesOnlyAProduceRequest(t *testing.T) {
	t.Parallel()
	g := newTopicGateway(t, createDescribedTopic(t, open(t), 3), 0)

	for n := range 30 {
		if _, err := appendByKey(t, g.engine, g.topic.Name, fmt.Sprint(n), 3); err != nil {
			t.Fatal(err)
		}

		lookups := g.requests.take(kmsg.Metadata) + g.requests.take(kmsg.DescribeConfigs) + g.requests.take(kmsg.Fetch)
		if g.requests.take(kmsg.Produce) == 1 && lookups == 0 {
			return
		}
		time.Sleep(1100 * time.Millisecond)
	}
	t.Error("each append took further requests, want only one Produce")
}
