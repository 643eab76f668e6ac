package bolt_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

// keyed stores a record with a key, and reports whether it was there already.
func (r *rig) keyed(p store.Partition, key string) (repeat bool) {
	r.t.Helper()
	acks, err := r.Commit(ctx, store.Unit{Key: &store.Key{Text: key}, Appends: []store.Append{{Partition: p, Batch: storetest.Texts(key)}}})
	if err != nil {
		r.t.Fatal(err)
	}
	return acks[0].Duplicate
}

// slice waits until a slice of keys has been written.
func (r *rig) slice() {
	r.t.Helper()
	for _, before := r.KeysInMemory(); ; {
		if err := r.Checkpoint(); err != nil {
			r.t.Fatal(err)
		}
		if _, n := r.KeysInMemory(); n > before {
			return
		}
	}
}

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
					u := store.Unit{Key: &store.Key{Text: fmt.Sprintf("%d/%d", w, i)}, Appends: []store.Append{{Partition: p, Batch: value}}}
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
