package kafka_test

import (
	"context"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

func TestLeaseTakesNoMoreOffersAfterAGatewayWithoutThemHasSavedIt(t *testing.T) {
	t.Parallel()
	s := open(t)
	p := store.Partition{Topic: createTopic(t, s, 1)}
	appendBatches(t, s, p, "x")

	claim := func(member string, program int64) []store.Lease {
		t.Helper()
		atOnce, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		leases, err := s.Claim(atOnce, store.Claim{
			Topic: p.Topic, Consumer: p.Topic, Member: member, Program: program, MaxPartitions: 1, TTL: time.Hour,
		})
		if err != nil {
			t.Fatal(err)
		}
		return leases
	}
	offer := func(lease store.Lease, number int64) {
		t.Helper()
		commit := store.PositionCommit{Partition: p, Consumer: p.Topic, Generation: lease.Generation, Offer: number}
		if _, err := s.Commit(t.Context(), store.Unit{Positions: []store.PositionCommit{commit}}); err != nil {
			t.Fatal(err)
		}
	}

	lease := claim("broken", 1)[0]
	offer(lease, 1)
	offer(lease, 2)
	if err := s.SaveConsumerWithoutOffers(t.Context(), p.Topic, p.Topic); err != nil {
		t.Fatal(err)
	}

	offer(lease, 1) // a late copy, while the holder's handler runs
	if got := claim("healthy", 2); len(got) > 0 {
		t.Errorf("another program got %+v, want the lease to stay with its holder", got)
	}

	offer(claim("broken", 1)[0], 1)
	if got := claim("healthy", 2); len(got) != 1 {
		t.Errorf("another program got %+v, want the offer of the next lease", got)
	}
}
