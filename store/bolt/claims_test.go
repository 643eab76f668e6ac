package bolt_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

// startClaim starts a claim for a lease of ten seconds, and returns when it has ended or is waiting. It needs a
// synctest bubble.
func (r *rig) startClaim(member string, keep ...int64) <-chan []store.Lease {
	result := make(chan []store.Lease, 1)
	go func() {
		waiting, cancel := context.WithTimeout(r.t.Context(), time.Minute)
		defer cancel()
		leases, err := r.Claim(waiting, store.Claim{
			Topic: "t", Consumer: "c", Member: member, MaxPartitions: 1, TTL: 10 * time.Second, Keep: keep,
		})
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
		_, err := r.Commit(ctx, store.Unit{Positions: []store.PositionCommit{{
			Partition: store.Partition{Topic: "t"}, Consumer: "c",
		}}})
		if err != nil {
			t.Fatal(err)
		}
		leases := <-keeping
		if n := len(leases); n != 1 {
			t.Fatalf("got %d leases, want 1", n)
		}
	})
}

// TestClaimIsCancelledInTheQueue checks that a member that has disconnected gets no lease. It would never learn of the
// lease, and the partition would wait until the lease has expired.
func TestClaimIsCancelledInTheQueue(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	r.mustAppend(plain(r.createTopic("t", nil), 1))

	connected, hangUp := context.WithCancel(ctx)
	release, answered := r.Block(), make(chan []store.Lease)
	go func() {
		leases, _ := r.Claim(connected, store.Claim{Topic: "t", Consumer: "c", Member: "gone", MaxPartitions: 1, TTL: time.Hour})
		answered <- leases
	}()

	r.waitUntil("the claim is queued", func() bool { return r.Queued() == 1 })
	hangUp()
	release()
	leases := <-answered
	if len(leases) > 0 {
		t.Errorf("the cancelled claim got %+v, want no lease", leases)
	}
	if err := r.claiming(store.Claim{Member: "next"}, &leases)(); err != nil || len(leases) != 1 {
		t.Errorf("the next Claim = %+v, %v; want one lease", leases, err)
	}
}

// TestCancelledClaimEndsOnlyListedLeases checks a claim that is cancelled or replaced while it is queued. Its member's
// other leases may belong to a newer claim, and ending them would let two workers process the same records.
func TestCancelledClaimEndsOnlyListedLeases(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	if _, err := r.CreateTopic(ctx, "t", 2, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}
	for n := range 2 {
		r.mustAppend(plain(store.Partition{Topic: "t", Number: n}, 1))
	}

	claim := store.Claim{Topic: "t", Consumer: "c", Member: "m", MaxPartitions: 2, TTL: time.Hour}
	leases, err := r.Claim(ctx, claim)
	if err != nil || len(leases) != 2 {
		t.Fatalf("Claim = %+v, %v; want two leases", leases, err)
	}

	claim.Release = []int64{leases[0].Generation}
	connected, hangUp := context.WithCancel(ctx)
	unblock, answered := r.Block(), make(chan error)
	go func() {
		_, err := r.Claim(connected, claim)
		answered <- err
	}()
	r.waitUntil("the claim is queued", func() bool { return r.Queued() == 1 })
	hangUp()
	unblock()
	if err := <-answered; err != nil {
		t.Fatal(err)
	}

	c, err := r.Consumer(ctx, "t", "c")
	if err != nil {
		t.Fatal(err)
	}
	got := []string{c.Partitions[0].Holder, c.Partitions[1].Holder}
	if want := []string{"", "m"}; !slices.Equal(got, want) {
		t.Errorf("holders = %q, want %q", got, want)
	}
}

// TestClaimSkipsDamagedPartition checks that a partition that is out of service is not leased. No position can be
// committed there, so a worker with its lease would fail repeatedly and never reach the other partitions.
func TestClaimSkipsDamagedPartition(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	if _, err := r.CreateTopic(ctx, "t", 2, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}

	for n := range 2 {
		r.mustAppend(plain(store.Partition{Topic: "t", Number: n}, 1))
		r.mustAppend(plain(store.Partition{Topic: "t", Number: n}, 1))
	}
	if _, err := r.Trim(ctx, store.Partition{Topic: "t"}, 1); err != nil { // so that partition 0 has a row to damage
		t.Fatal(err)
	}

	r.close()
	r.editFile(func(tx *bbolt.Tx) error {
		rows := tx.Bucket([]byte("partitions"))
		key, _ := rows.Cursor().First()
		return rows.Put(slices.Clone(key), []byte("damaged"))
	})

	r.open()
	defer r.close()
	var got []string
	for _, member := range []string{"anna", "bert"} {
		var leases []store.Lease
		if err := r.claiming(store.Claim{Member: member}, &leases)(); err != nil {
			t.Fatal(err)
		}
		for _, lease := range leases {
			got = append(got, fmt.Sprint(member, " has ", lease.Partition))
		}
	}

	if want := []string{"anna has 1"}; !slices.Equal(got, want) {
		t.Errorf("got leases %q, want %q", got, want)
	}
	if n := r.Stats().OutOfService; n != 1 {
		t.Errorf("%d partitions are out of service, want 1", n)
	}
}
