package kafka_test

import (
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/storetest"
)

// A batch without a producer is not repeated after an unclear error, so it must not go to a broker that has left.
func TestAppendAvoidsALeaderThatHasLeft(t *testing.T) {
	s := open(t)
	p := store.Partition{Topic: createTopic(t, s, 1)}
	plain := store.Append{Partition: p, Batch: storetest.Texts("a")}

	s.SimulateDepartedLeader(p.Topic)
	if _, err := storetest.Append(t.Context(), s, "", plain); err != nil {
		t.Fatalf("an append after the leader has left got %v, want success", err)
	}

	s.SimulateBrokenLeader(p.Topic)
	_, _ = storetest.Append(t.Context(), s, "", plain)
	if _, err := storetest.Append(t.Context(), s, "", plain); err != nil {
		t.Errorf("the append after an unclear error got %v, want success", err)
	}
}
