package bolt_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

// startClaim starts a claim for a lease of ten seconds, and returns when it has ended or is waiting. It needs a synctest bubble.
func (r *rig) startClaim(member string, keep ...int64) <-chan []store.Lease {
	result := make(chan []store.Lease, 1)
	go func() {
		waiting, cancel := context.WithTimeout(r.t.Context(), time.Minute)
		defer cancel()
		leases, err := r.Claim(waiting, store.Claim{Topic: "t", Consumer: "c", Member: member, MaxPartitions: 1, TTL: 10 * time.Second, Keep: keep})
		if err != nil {
			r.t.Error(err)
		}
		result <- leases
	}()
	synctest.Wait()
	return result
}

// newRigWithLease returns an engine in which the member "holder" has leased the only partition of the topic "t".
func newRigWithLease(t *testing.T) (r *rig, generation int64) {
	t.Helper()
	r = newRig(t, bolt.Options{})
	_, err := r.CreateTopic(ctx, "t", 1, store.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	_, err = r.Commit(ctx, store.Unit{Appends: []store.Append{plain(store.Partition{Topic: "t"}, 5)}})
	if err != nil {
		t.Fatal(err)
	}
	return r, (<-r.startClaim("holder"))[0].Generation
}

func TestWaitingClaimWithKeepDoesNotDelayTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, generation := newRigWithLease(t)
		keeping := r.startClaim("holder.1", generation)
		time.Sleep(time.Second)
		other := r.startClaim("other")
		time.Sleep(10 * time.Second)
		if n := len(other); n != 1 {
			t.Errorf("the other worker still waits, although the lease has expired: got %d leases, want 1", n)
		}
		if len(keeping) > 0 {
			t.Error("the claim has taken the lease that it should keep")
		}
		if n := len(<-other); n != 1 {
			t.Errorf("got %d leases, want 1", n)
		}
		if n := len(<-keeping); n != 1 {
			t.Errorf("the other worker's lease expires too, and is not kept: got %d leases, want 1", n)
		}
	})
}

func TestSeekWakesClaimThatKeepsAnExpiredLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, generation := newRigWithLease(t)
		keeping := r.startClaim("holder.1", generation)
		time.Sleep(20 * time.Second)
		_, err := r.Commit(ctx, store.Unit{Positions: []store.PositionCommit{{Partition: store.Partition{Topic: "t"}, Consumer: "c"}}})
		if err != nil {
			t.Fatal(err)
		}
		leases := <-keeping
		if n := len(leases); n != 1 {
			t.Fatalf("got %d leases, want 1", n)
		}
	})
}
