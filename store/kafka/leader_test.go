package kafka_test

import (
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/storetest"
)

// A batch without a producer is not repeated after an unclear error, so it must not go to a broker that has left.
func TestLeaderHasLeft(t *testing.T) {
	s := open(t)
	p := store.Partition{Topic: create(t, s, 1)}
	plain := store.Append{Partition: p, Batch: storetest.Texts("a")}
	s.LeaderIsGone(p.Topic)
	if _, err := storetest.Append(t.Context(), s, "", plain); err != nil {
		t.Fatal(err)
	}
	s.LeaderIsBroken(p.Topic)
	_, _ = storetest.Append(t.Context(), s, "", plain)
	if _, err := storetest.Append(t.Context(), s, "", plain); err != nil {
		t.Errorf("the next batch fails, too: %v", err)
	}
}
