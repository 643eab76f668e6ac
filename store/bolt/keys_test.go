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

// TestKeysUnderLoad checks that no key is lost on its way to a slice, even if the queue is often full.
func TestKeysUnderLoad(t *testing.T) {
	t.Parallel()
	const workers, each, inSlice = 8, 100, 50
	r := newRig(t, bolt.WithSliceKeys(bolt.Options{QueueLength: 2}, inSlice))

	p := r.createTopic("t", nil)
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
						return fmt.Errorf("key %s: got %+v, %w; want duplicate = %t", u.Key.Text, acks, err, repeat)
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
		t.Errorf("%d keys are in memory beside %d slices, want fewer than %d", keys, slices, inSlice)
	}
	all(true)
	r.restart(r.crash)
	all(true)
}

// TestLongKeys checks that keys of large transactions take up as little memory as others.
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
		t.Errorf("%d keys are still in memory, want none", keys)
	}
}

// beforeQueueing is a caller that runs after a unit has searched the slices for its keys, and before it is queued.
type beforeQueueing func()

func (run beforeQueueing) StillMay(*store.Unit) error {
	run()
	return nil
}

// TestKeyIsFlushedWhileItsRetryWaits lets a retry search the slices while its key is still in memory, and then moves
// the key into a new slice. If the committer looked only in memory, it would store the retry again.
func TestKeyIsFlushedWhileItsRetryWaits(t *testing.T) {
	t.Parallel()
	for name, unit := range map[string]store.Unit{
		"key of the unit":     {Key: &store.Key{Text: "a"}},
		"keys of the records": {RecordKeys: &store.RecordKeys{Texts: []string{"a", "b", "c"}}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, bolt.WithSliceKeys(bolt.Options{}, 1))
			p := r.createTopic("t", nil)
			unit.Appends = []store.Append{{Partition: p, Batch: storetest.Batch("record", 3)}}
			if _, err := r.Commit(ctx, unit); err != nil {
				t.Fatal(err)
			}

			r.appendKeyed(p, "so that there are enough keys for a slice")
			unit.Caller = beforeQueueing(func() {
				r.awaitNewSlice()
				if inMemory, _ := r.KeysInMemory(); inMemory > 0 {
					t.Fatalf("%d keys are still in memory, want none", inMemory)
				}
			})

			if acks, err := r.Commit(ctx, unit); err != nil || !acks[0].Duplicate {
				t.Errorf("retry = %+v, %v; want a duplicate", acks, err)
			}
		})
	}
}

// TestKeyCoversOnlyWhatWasStored checks that a unit with more parts than were stored under its key is refused. If it
// were reported as a duplicate, its client would assume that the other parts are stored.
func TestKeyCoversOnlyWhatWasStored(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	if _, err := r.CreateTopic(ctx, "t", 2, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}

	first, second, other := store.Partition{Topic: "t"}, store.Partition{Topic: "t", Number: 1}, r.createTopic("other", nil)
	r.appendKeyed(first, "of a unit")
	for _, p := range []store.Partition{first, other} {
		keys := &store.RecordKeys{Texts: []string{"of a record"}}
		if _, err := r.Commit(ctx, store.Unit{RecordKeys: keys, Appends: []store.Append{plain(p, 1)}}); err != nil {
			t.Fatal(err)
		}
	}

	var leases []store.Lease
	if err := r.claiming(store.Claim{Member: "m"}, &leases)(); err != nil || len(leases) != 1 {
		t.Fatalf("Claim = %+v, %v; want one lease", leases, err)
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
			t.Errorf("%s: Commit = %+v, %v; want key-reused", name, acks, err)
		}
	}
}

// TestKeyWithoutAppends checks that a key has no effect on a unit with only positions, because a key belongs to the
// topics that a unit appends to.
func TestKeyWithoutAppends(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", nil)
	for next := int64(1); next <= 2; next++ {
		r.mustAppend(plain(p, 1))
		_, errCommit := r.Commit(ctx, store.Unit{
			Key: &store.Key{Text: "k"}, Positions: []store.PositionCommit{{Partition: p, Consumer: "c", NextOffset: next}},
		})
		if c, err := r.Consumer(ctx, "t", "c"); errors.Join(errCommit, err) != nil || c.Partitions[0].NextOffset != next {
			t.Fatalf("Commit = %v, and Consumer = %+v, %v; want next offset %d", errCommit, c, err, next)
		}
	}
}
