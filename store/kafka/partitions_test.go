package kafka_test

import (
	"testing"

	"github.com/oncelog/oncelog/store"
)

// After a topic has grown, clients may send to the new partitions through any server.
func TestNewPartitionsAreVisibleAtOtherGateways(t *testing.T) {
	s, other := open(t), open(t)
	name := createTopic(t, s, 1)
	if _, err := other.Topic(t.Context(), name); err != nil {
		t.Fatal(err)
	}

	if _, err := s.UpdateTopic(t.Context(), name, func(t store.Topic) (store.Topic, error) {
		t.Partitions = 2
		return t, nil
	}); err != nil {
		t.Fatal(err)
	}

	if got, err := other.Topic(t.Context(), name); err != nil || got.Partitions != 2 {
		t.Errorf("another gateway knows %d partitions (error: %v), want 2", got.Partitions, err)
	}
}
