package kafka_test

import (
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/storetest"
)

func TestTopicKeysAreSharedAmongPrincipals(t *testing.T) {
	s := open(t)
	topic := createTopic(t, s, 2)
	appends := []store.Append{
		{Partition: store.Partition{Topic: topic, Number: 0}, Batch: storetest.Texts("x")},
		{Partition: store.Partition{Topic: topic, Number: 1}, Batch: storetest.Texts("y")},
	}

	for kind, appends := range map[string][]store.Append{"append": appends[:1], "transaction": appends} {
		for _, principal := range []string{"", "alice", "bob"} {
			acks, err := s.Commit(t.Context(), store.Unit{
				Principal: principal, TopicKeys: principal != "", Key: &store.Key{Text: topic + kind}, Appends: appends,
			})
			if isRetry := principal != ""; err != nil || acks[0].Duplicate != isRetry {
				t.Errorf("the %s of %q got %+v, %v; want a duplicate: %t", kind, principal, acks, err, isRetry)
			}
		}
	}
}
