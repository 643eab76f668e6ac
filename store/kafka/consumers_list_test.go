package kafka_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/kafka"
)

// commitNatively commits an offset in partition 0 as another Kafka application would.
func commitNatively(t *testing.T, s *kafka.Store, group, topic string, offset int64) {
	t.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, offset, -1)
	if err := s.Admin().CommitAllOffsets(t.Context(), group, offsets); err != nil {
		t.Fatal(err)
	}
}

func TestMonitoringCostDoesNotGrowWithTheTopics(t *testing.T) {
	setup := open(t)
	var topics []string
	for i := range 10 {
		topic := createTopic(t, setup, 3)
		topics = append(topics, topic)
		appendBatches(t, setup, store.Partition{Topic: topic}, slices.Repeat([]string{"x"}, i+1)...)
		commitNatively(t, setup, topic, topic, 1)
	}
	s, requests := openCounted(t)
	requests.take(kmsg.ListOffsets) // Open sends one if the settings topic exists
	brokerCount := int64(len(brokers(t)))

	lags := map[string]int64{}
	err := s.EachConsumer(t.Context(), func(topic *store.Topic, c *store.Consumer) {
		lags[topic.Name] = c.Partitions[0].Lag
	})
	if err != nil {
		t.Fatal(err)
	}
	totals, err := s.TopicTotals(t.Context(), append([]string{"missing"}, topics...))
	if err != nil || len(totals) != len(topics) {
		t.Fatalf("TopicTotals = %v, %v; want the %d topics that exist", totals, err, len(topics))
	}

	for i, topic := range topics {
		if lag, found := lags[topic]; !found || lag != int64(i) {
			t.Errorf("the consumer of topic %d has the lag %d (found: %t), want %d", i, lag, found, i)
		}
		if got := totals[topic]; got.Records != int64(i+1) || got.Consumers != 1 || got.Bytes == 0 {
			t.Errorf("topic %d has the totals %+v, want %d records, one consumer and a size", i, got, i+1)
		}
	}
	for kind, most := range map[kmsg.Key]int64{
		kmsg.ListGroups: 2, kmsg.ListOffsets: 4, kmsg.DescribeLogDirs: 1, kmsg.DescribeProducers: 0,
	} {
		if got := requests.take(kind); got > most*brokerCount {
			t.Errorf("the two passes sent %d %s, want at most %d for each broker", got, kind.Name(), most)
		}
	}
}

func TestBoundsOfAWholeTopicTakeTwoRequestsForEachBroker(t *testing.T) {
	s, requests := openCounted(t)
	topic := createTopic(t, s, 30)
	for i := range 30 { // each leader has also taken up its partition after this
		appendBatches(t, s, store.Partition{Topic: topic, Number: i}, slices.Repeat([]string{"x"}, 1+i%2)...)
	}
	requests.take(kmsg.ListOffsets)

	bounds, err := s.TopicBounds(t.Context(), topic)

	if err != nil || len(bounds) != 30 || bounds[16].HighWatermark != 1 || bounds[17].HighWatermark != 2 {
		t.Errorf("TopicBounds = %+v, %v; want 30 partitions that end at 1 and 2 in turn", bounds, err)
	}
	if got, most := requests.take(kmsg.ListOffsets), int64(2*len(brokers(t))); got > most {
		t.Errorf("got %d ListOffsets, want at most %d", got, most)
	}
}

func TestGroupThatCannotBeNamedIsNeitherListedNorCounted(t *testing.T) {
	s := open(t)
	topic := createTopic(t, s, 1)
	commitNatively(t, s, topic, topic, 0)
	commitNatively(t, s, fmt.Sprint(topic, "/eu"), topic, 0)

	names, err := s.Consumers(t.Context(), topic)
	if err != nil || !slices.Equal(names, []string{topic}) {
		t.Errorf("Consumers = %q, %v; want only the group without a slash", names, err)
	}

	totals, err := s.TopicTotals(t.Context(), []string{topic})
	if err != nil || totals[topic].Consumers != 1 {
		t.Errorf("TopicTotals = %+v, %v; want one consumer", totals, err)
	}
}
