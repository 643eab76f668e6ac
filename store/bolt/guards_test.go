package bolt_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/sequence"
	"github.com/oncelog/oncelog/store/storetest"
)

// Some checks of the committer matter only in a rare order of events, or for a rare request. Each test here forces one such
// case, and fails if its check is removed.

// overtaken runs a change while a call is in the queue behind it. So the call has passed all checks that come before the
// queue, and only the committer can notice the change. It returns the error of the call.
func (r *rig) overtaken(change, call func() error) error {
	r.t.Helper()
	release, changed, answered := r.Block(), make(chan error, 1), make(chan error, 1)
	go func() { changed <- change() }()
	r.until("the change is queued", func() bool { return r.Queued() == 1 })
	go func() { answered <- call() }()
	r.until("the call is queued", func() bool { return r.Queued() == 2 })
	release()
	if err := <-changed; err != nil {
		r.t.Fatal(err)
	}
	return <-answered
}

func TestAppendBehindDeletedTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.topic("t", nil)
	err := r.overtaken(func() error { return r.DeleteTopic(ctx, "t") }, r.committing(store.Unit{Appends: []store.Append{plain(p, 1)}}))
	if store.CodeOf(err) != store.CodeUnknownTopic {
		t.Errorf("an append to the deleted topic: %v", err)
	}
}

func TestAppendBehindDeletedName(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.topic("t", nil)
	named, _, err := r.ClaimName(ctx, "importer", "")
	if err != nil {
		t.Fatal(err)
	}
	unit := store.Unit{Appends: []store.Append{app(p, named.ID, named.Epoch, 0, 1)}}
	err = r.overtaken(func() error { return r.DeleteName(ctx, "importer", "") }, r.committing(unit))
	if store.CodeOf(err) != store.CodeUnknownProducerID {
		t.Errorf("an append of the deleted name: %v", err)
	}
}

// TestConditionsShareAGroup: an expected offset is compared with the end that the appends before it in the group leave.
// Otherwise two writers that expect the same offset would both succeed.
func TestConditionsShareAGroup(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.topic("t", nil)
	expecting := func(offset int64) func() error {
		a := plain(p, 1)
		a.ExpectedOffset = &offset
		return r.committing(store.Unit{Appends: []store.Append{a}})
	}
	codes := r.inOneGroup(expecting(0), expecting(0), expecting(1))
	if want := []store.Code{"", store.CodeOffsetMismatch, ""}; !slices.Equal(codes, want) {
		t.Errorf("%q, want %q", codes, want)
	}
}

// TestNumbersOutOfRange: a start cannot read such numbers, and would take their partition out of service.
func TestNumbersOutOfRange(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p, pid := r.topic("t", nil), r.pid()
	r.refused(app(p, pid, -1, 0, 1), store.CodeInvalidArgument)
	r.refused(app(p, pid, sequence.Max+1, 0, 1), store.CodeInvalidArgument)
	r.refused(app(p, pid, 0, sequence.Max, 2), store.CodeInvalidArgument)
}

// TestNoExpiryAfterAFailure: a store that cannot write cannot make an expiry durable either. So the producer stays,
// and its retry still learns that the batch is stored.
func TestNoExpiryAfterAFailure(t *testing.T) {
	t.Parallel()
	clock := storetest.NewClock()
	r, log := newLeader(t, bolt.Options{Now: clock.Now})
	p, pid := r.topic("t", func(c *store.Config) { c.ProducerExpiryMs = 60_000 }), r.pid()
	r.must(app(p, pid, 0, 0, 1))
	log.hold.Store(new(func() error { return errors.New("another server has taken over") }))
	if err := r.Checkpoint(); store.CodeOf(err) != store.CodeStorageFailed {
		t.Fatalf("checkpoint: %v", err)
	}
	clock.Add(2 * time.Minute)
	r.again(app(p, pid, 0, 0, 1))
}

// beforeQueueing is a caller that runs after a unit has searched the slices for its keys, and before it is queued.
type beforeQueueing func()

func (run beforeQueueing) StillMay(*store.Unit) error {
	run()
	return nil
}

// TestKeyIsFlushedWhileItsRetryWaits: a retry searches the slices while its key is still in memory, and the key then moves
// into a new slice. If the committer looked only into memory, it would store the retry again.
func TestKeyIsFlushedWhileItsRetryWaits(t *testing.T) {
	t.Parallel()
	for name, unit := range map[string]store.Unit{
		"key of the unit":     {Key: &store.Key{Text: "a"}},
		"keys of the records": {RecordKeys: &store.RecordKeys{Texts: []string{"a", "b", "c"}}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, bolt.WithSliceKeys(bolt.Options{}, 1))
			p := r.topic("t", nil)
			unit.Appends = []store.Append{{Partition: p, Batch: storetest.Batch("record", 3)}}
			if _, err := r.Commit(ctx, unit); err != nil {
				t.Fatal(err)
			}
			r.keyed(p, "so that there are enough keys for a slice")
			unit.Caller = beforeQueueing(func() {
				r.slice()
				if inMemory, _ := r.KeysInMemory(); inMemory > 0 {
					t.Fatalf("%d keys are still in memory", inMemory)
				}
			})
			if acks, err := r.Commit(ctx, unit); err != nil || !acks[0].Duplicate {
				t.Errorf("the retry: %+v, %v", acks, err)
			}
		})
	}
}

// TestKeyCoversOnlyWhatWasStored: a unit with more parts than were stored under its key is refused. If it were answered as
// a duplicate, its client would take the other parts for stored.
func TestKeyCoversOnlyWhatWasStored(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	if _, err := r.CreateTopic(ctx, "t", 2, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}
	first, second, other := store.Partition{Topic: "t"}, store.Partition{Topic: "t", Number: 1}, r.topic("other", nil)
	r.keyed(first, "of a unit")
	for _, p := range []store.Partition{first, other} {
		keys := &store.RecordKeys{Texts: []string{"of a record"}}
		if _, err := r.Commit(ctx, store.Unit{RecordKeys: keys, Appends: []store.Append{plain(p, 1)}}); err != nil {
			t.Fatal(err)
		}
	}
	var leases []store.Lease
	if err := r.claiming(store.Claim{Member: "m"}, &leases)(); err != nil || len(leases) != 1 {
		t.Fatal(leases, err)
	}
	for name, unit := range map[string]store.Unit{
		"a second append to the topic": {
			Key: &store.Key{Text: "of a unit", AnyPayload: true}, Appends: []store.Append{plain(first, 1), plain(second, 1)},
		},
		"two records that were stored apart": {
			Key: &store.Key{Text: "of a record"}, Appends: []store.Append{plain(first, 1), plain(other, 1)},
		},
		"a position beside the record": {
			Key: &store.Key{Text: "of a record"}, Appends: []store.Append{plain(other, 1)},
			Positions: []store.PositionCommit{{Partition: first, Consumer: "c", NextOffset: 1, Generation: leases[0].Generation}},
		},
	} {
		if acks, err := r.Commit(ctx, unit); store.CodeOf(err) != store.CodeKeyReused {
			t.Errorf("%s: %+v, %v", name, acks, err)
		}
	}
}

// TestKeyWithoutAppends: a key belongs to the topics that a unit appends to, so beside positions alone it has no effect.
func TestKeyWithoutAppends(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.topic("t", nil)
	for next := int64(1); next <= 2; next++ {
		r.must(plain(p, 1))
		_, errCommit := r.Commit(ctx, store.Unit{
			Key: &store.Key{Text: "k"}, Positions: []store.PositionCommit{{Partition: p, Consumer: "c", NextOffset: next}},
		})
		if c, err := r.Consumer(ctx, "t", "c"); errors.Join(errCommit, err) != nil || c.Partitions[0].NextOffset != next {
			t.Fatalf("after a commit of %d: %+v, %v, %v", next, c, errCommit, err)
		}
	}
}

// TestClaimIsCancelledInTheQueue: a member that has hung up gets no lease. It would never learn of the lease, and the
// partition would wait until that has ended.
func TestClaimIsCancelledInTheQueue(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	r.must(plain(r.topic("t", nil), 1))
	connected, hangUp := context.WithCancel(ctx)
	release, answered := r.Block(), make(chan []store.Lease)
	go func() {
		leases, _ := r.Claim(connected, store.Claim{Topic: "t", Consumer: "c", Member: "gone", MaxPartitions: 1, TTL: time.Hour})
		answered <- leases
	}()
	r.until("the claim is queued", func() bool { return r.Queued() == 1 })
	hangUp()
	release()
	leases := <-answered
	if len(leases) > 0 {
		t.Errorf("the cancelled claim has got %+v", leases)
	}
	if err := r.claiming(store.Claim{Member: "next"}, &leases)(); err != nil || len(leases) != 1 {
		t.Errorf("the next claim: %+v, %v", leases, err)
	}
}

// TestClaimSkipsDamagedPartition: nobody can commit a position in a partition that is out of service. A worker with its
// lease would fail again and again, and not get to the other partitions.
func TestClaimSkipsDamagedPartition(t *testing.T) {
	t.Parallel()
	r := rigIn(t, t.TempDir(), bolt.Options{})
	if _, err := r.CreateTopic(ctx, "t", 2, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}
	for n := range 2 {
		r.must(plain(store.Partition{Topic: "t", Number: n}, 1))
		r.must(plain(store.Partition{Topic: "t", Number: n}, 1))
	}
	if _, err := r.Trim(ctx, store.Partition{Topic: "t"}, 1); err != nil { // so that partition 0 has a row to damage
		t.Fatal(err)
	}
	r.close()
	r.edit(func(tx *bbolt.Tx) error {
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
	if want := []string{"anna has 1"}; !slices.Equal(got, want) || r.Stats().OutOfService != 1 {
		t.Errorf("%q, want %q; %d partitions are out of service", got, want, r.Stats().OutOfService)
	}
}
