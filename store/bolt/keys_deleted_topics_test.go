package bolt_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

// keyRowNames returns the bbolt keys of all rows of idempotency keys. A sorted run that is rewritten gets other ones.
func (r *rig) keyRowNames() (names []string) {
	r.t.Helper()
	r.close()
	defer r.open()

	r.editFile(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte("keys")).ForEach(func(k, _ []byte) error {
			names = append(names, string(k))
			return nil
		})
	})
	return names
}

func TestKeysOfADeletedTopicAreRemoved(t *testing.T) {
	t.Parallel()
	for name, afterDeletion := range map[string]func(*rig){
		"while running":   func(*rig) {},
		"after a restart": func(r *rig) { r.restart(r.close) },
		"after a crash":   func(r *rig) { r.restart(r.crash) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const rounds = 10 // enough for a merge
			r := newRig(t, smallSlices(bolt.Options{}))
			kept, deleted := r.createTopic("kept", nil), r.createTopic("deleted", nil)
			for n := range rounds {
				r.appendWithIdempotencyKeys(kept, n*perSlice, (n+1)*perSlice)
				r.appendWithIdempotencyKeys(deleted, n*4*perSlice, (n+1)*4*perSlice)
				r.maintainKeys()
			}
			before, _ := r.KeyBytes()

			r.succeed(r.DeleteTopic(ctx, deleted.Topic))
			afterDeletion(r)
			r.maintainKeys()

			if after, _ := r.KeyBytes(); after > before/3 {
				t.Errorf("the keys took %d bytes, and %d after the deletion; want at most a third", before, after)
			}
			r.expectKeysKnown(kept, 0, rounds*perSlice)
		})
	}
}

func TestUnflushedKeysOfADeletedTopicAreRemoved(t *testing.T) {
	t.Parallel()
	const keys = 1000
	r := newRig(t, bolt.WithSliceKeys(bolt.Options{}, 2*keys))
	kept, deleted := r.createTopic("kept", nil), r.createTopic("deleted", nil)
	r.appendWithIdempotencyKeys(kept, 0, 10)
	r.appendWithIdempotencyKeys(deleted, 0, keys)
	r.maintainKeys()
	before, _ := r.KeyBytes()

	r.succeed(r.DeleteTopic(ctx, deleted.Topic))
	r.maintainKeys()

	if after, _ := r.KeyBytes(); after > before/10 {
		t.Errorf("the keys took %d bytes, and %d after the deletion; want at most a tenth", before, after)
	}
	r.expectKeysKnown(kept, 0, 10)
}

func TestFullStoreRemovesKeysOfADeletedTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, smallSlices(bolt.Options{}))
	p := r.createTopic("t", nil)
	r.flushSlices(p, 0, 3)

	r.opts.MaxBytes = 1
	r.restart(r.close)
	r.succeed(r.DeleteTopic(ctx, p.Topic))
	r.maintainKeys()

	if st := r.Slices(); st.Count != 0 {
		t.Errorf("slices = %+v, want none", st)
	}
}

func TestDeletingTopicsWithFewKeysRewritesNothing(t *testing.T) {
	t.Parallel()
	const keys = 1000
	r := newRig(t, bolt.WithSliceKeys(bolt.Options{}, keys/2))
	kept := r.createTopic("kept", nil)

	var streams []store.Partition
	for n := range 4 { // the first has no keys
		streams = append(streams, r.createTopic(fmt.Sprint("stream", n), nil))
		for key := range n {
			r.appendWithIdempotencyKeys(streams[n], key, key+1)
		}
	}
	r.appendWithIdempotencyKeys(kept, 0, keys)
	r.maintainKeys()

	r.appendWithIdempotencyKeys(streams[3], 10, 15) // these stay in the memtable
	before := r.keyRowNames()

	for _, p := range streams {
		r.succeed(r.DeleteTopic(ctx, p.Topic))
	}
	r.maintainKeys()
	r.restart(r.close)
	r.maintainKeys()

	if after := r.keyRowNames(); !slices.Equal(before, after) {
		t.Error("the rows of the keys have changed, want them left alone")
	}
}

// If the deletion never reaches the bucket, the store continues from its bbolt file, in which the topic still exists.
func TestKeysStayUntilTheDeletionIsCheckpointed(t *testing.T) {
	t.Parallel()
	r, log := newLeader(t, smallSlices(bolt.Options{DiskReserve: -1}))
	p := r.createTopic("t", nil)
	r.flushSlices(p, 0, 3)

	release := make(chan struct{})
	log.hold.Store(new(func() error { <-release; return nil }))
	err := errors.Join(r.DeleteTopic(ctx, p.Topic), r.MergeKeys())
	held := r.Slices()
	close(release)

	r.succeed(err)
	r.maintainKeys()
	if after := r.Slices(); held.Count != 3 || after.Count != 0 {
		t.Errorf("there are %d slices before the checkpoint and %d after it, want 3 and 0", held.Count, after.Count)
	}
}
