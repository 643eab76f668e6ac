package bolt_test

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

// TestKeysUnderLoad: no key is lost on its way to a slice, even if the queue is often full.
func TestKeysUnderLoad(t *testing.T) {
	t.Parallel()
	const workers, each, inSlice = 8, 100, 50
	r := newRig(t, bolt.WithSliceKeys(bolt.Options{QueueLength: 2}, inSlice))

	p := r.topic("t", nil)
	value := storetest.Texts(strings.Repeat("x", 64<<10)) // so that there are checkpoints
	all := func(repeat bool) {
		t.Helper()
		var work errgroup.Group
		for w := range workers {
			work.Go(func() error {
				for i := range each {
					u := store.Unit{
						Key: &store.Key{Text: fmt.Sprintf("%d/%d", w, i)}, Appends: []store.Append{{Partition: p, Batch: value}},
					}
					acks, err := r.Commit(ctx, u)
					for ; store.CodeOf(err) == store.CodeOverloaded; acks, err = r.Commit(ctx, u) {
						runtime.Gosched()
					}
					if err != nil || acks[0].Duplicate != repeat {
						return fmt.Errorf("key %s: %+v, %w", u.Key.Text, acks, err)
					}
				}
				return nil
			})
		}

		if err := work.Wait(); err != nil {
			t.Error(err)
		}
	}

	all(false)
	for range 1000 {
		if keys, _ := r.KeysInMemory(); keys < inSlice {
			break
		}
		if err := r.Checkpoint(); err != nil {
			t.Fatal(err)
		}
	}

	if keys, slices := r.KeysInMemory(); keys >= inSlice {
		t.Errorf("%d keys are still in memory, beside %d slices", keys, slices)
	}
	all(true)
	r.restart(r.crash)
	all(true)
}

// TestLongKeys: keys of large transactions take up as little memory as others.
func TestLongKeys(t *testing.T) {
	t.Parallel()
	const partitions, keys = 100, 200
	r := newRig(t, bolt.WithSliceKeys(bolt.Options{}, keys+1))
	if _, err := r.CreateTopic(ctx, "t", partitions, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}

	for i := range keys {
		u := store.Unit{Key: &store.Key{Text: fmt.Sprint(i)}}
		for n := range partitions {
			u.Appends = append(u.Appends, plain(store.Partition{Topic: "t", Number: n}, 1))
		}
		if _, err := r.Commit(ctx, u); err != nil {
			t.Fatal(err)
		}
	}

	for range 10 {
		if err := r.Checkpoint(); err != nil {
			t.Fatal(err)
		}
	}

	if keys, _ := r.KeysInMemory(); keys > 0 {
		t.Errorf("%d keys are still in memory", keys)
	}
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
