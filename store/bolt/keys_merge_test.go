package bolt_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

// TestLookUpsStayShort checks that merges limit the number of filters that a look-up tries, and lose no key during
// concurrent look-ups.
func TestLookUpsStayShort(t *testing.T) {
	t.Parallel()
	const slices = 80
	r := newRig(t, smallSlices(bolt.Options{}))
	p := r.createTopic("t", nil)

	var stored atomic.Int64
	var looking errgroup.Group
	looking.Go(func() error {
		for n := stored.Load(); n < slices*perSlice; n = stored.Load() {
			key := rand.Int64N(n + 1)
			if _, ack, err := r.Key(ctx, "", p.Topic, fmt.Sprint(key)); key < n && (err != nil || ack.BaseOffset != key) {
				return fmt.Errorf("key %d: %+v, %w", key, ack, err)
			}
			time.Sleep(10 * time.Microsecond)
		}
		return nil
	})

	for n := range slices {
		r.flushSlices(p, n, 1)
		stored.Add(perSlice)
		if err := r.Sweep(ctx); err != nil {
			t.Error(err)
		}
	}

	if err := looking.Wait(); err != nil {
		t.Error(err)
	}
	r.maintainKeys()
	if st := r.Slices(); st.Depth != 2 || st.MostFilters > 3*7 {
		t.Errorf("slices = %+v, want depth 2 and at most 21 filters for a look-up", st)
	}

	r.expectKeysKnown(p, 0, slices*perSlice)
	r.restart(r.crash)
	r.expectKeysKnown(p, 0, slices*perSlice)
	r.restore(r.takeBackup()).expectKeysKnown(p, 0, slices*perSlice)
}

// TestKeysAgainstAModel uses keys of three lifetimes again and again, while time passes and the store is restarted, also
// in the middle of merges.
func TestKeysAgainstAModel(t *testing.T) {
	t.Parallel()
	rnd, clock := rand.New(rand.NewPCG(40, 1)), storetest.NewClock()
	r := newRig(t, smallSlices(bolt.Options{Now: clock.Now}))

	p := r.createTopic("t", func(c *store.Config) { c.IdempotencyMs = 1000 })
	expires := map[int]time.Time{}
	for step := range 400 {
		from, lifetime := rnd.IntN(3000), []time.Duration{time.Minute, time.Hour, 5 * time.Hour}[rnd.IntN(3)]
		u, want := numberedRecords(p, from, from+1+rnd.IntN(perSlice)), 0
		for n := range len(u.RecordKeys.Texts) {
			remaining := expires[from+n].Sub(clock.Now())
			if remaining > 0 {
				want++
			}
			if remaining <= lifetime/2 {
				expires[from+n] = clock.Now().Add(lifetime)
			}
		}

		u.RecordKeys.AtLeast = lifetime
		if acks, err := r.Commit(ctx, u); err != nil || int(acks[0].DuplicateRecords) != want {
			t.Fatalf("step %d: %+v, %v; want %d left out", step, acks, err, want)
		}

		clock.Add(time.Duration(rnd.IntN(90)) * time.Second)
		if err := errors.Join(r.Checkpoint(), r.Sweep(ctx)); err != nil {
			t.Fatal(err)
		}
		if step%50 == 49 {
			r.restart([]func(){r.crash, r.close}[rnd.IntN(2)])
		}
	}

	if st := r.Slices(); st.Depth == 0 {
		t.Errorf("slices = %+v, want at least one merge", st)
	}
}

// TestMergeKeepsTheNewerEntry merges two slices that both have a key, because it expired and was used again.
func TestMergeKeepsTheNewerEntry(t *testing.T) {
	t.Parallel()
	clock := storetest.NewClock()
	r := newRig(t, smallSlices(bolt.Options{Now: clock.Now}))
	p := r.createTopic("t", func(c *store.Config) { c.IdempotencyMs = time.Hour.Milliseconds() })
	r.appendWithIdempotencyKeys(p, -5, 0)
	clock.Add(50 * time.Minute)
	r.flushSlices(p, 0, 1)
	clock.Add(10 * time.Minute)
	if known := r.appendWithIdempotencyKeys(p, -5, 0); known > 0 {
		t.Errorf("%d keys are still known, want all expired", known)
	}

	r.flushSlices(p, 1, 7)
	if r.maintainKeys(); r.Slices().Depth != 1 {
		t.Fatalf("slices = %+v, want depth 1 after a merge", r.Slices())
	}
	r.expectKeysKnown(p, -5, 8*perSlice)
}

// TestShortKeysBesideLongOnes checks that keys that have expired do not stay because of others, in slices or among the
// recent ones.
func TestShortKeysBesideLongOnes(t *testing.T) {
	t.Parallel()
	const rounds, short, longKey = 10, 1000, 100 // bytes at most
	clock := storetest.NewClock()
	r := newRig(t, bolt.WithSliceKeys(bolt.Options{Now: clock.Now}, 2*short))

	p := r.createTopic("short", func(c *store.Config) { c.IdempotencyMs = 1000 })
	hooks := r.createTopic("hooks", func(c *store.Config) { c.IdempotencyMs = 31 * 24 * time.Hour.Milliseconds() })
	for n := range rounds {
		r.appendWithIdempotencyKeys(p, n*short, (n+1)*short)
		r.appendWithIdempotencyKeys(hooks, n, n+1)
		r.maintainKeys()
	}

	if recent, slices := r.KeysInMemory(); recent < short || slices == 0 {
		t.Fatalf("%d recent keys and %d slices; the test needs both", recent, slices)
	}
	clock.Add(11 * time.Minute)
	r.maintainKeys()
	if rows, _ := r.KeyBytes(); rows > 3*rounds*longKey {
		t.Errorf("%d keys take %d bytes, want at most %d", rounds, rows, 3*rounds*longKey)
	}
	if recent, _ := r.KeysInMemory(); recent > 0 {
		t.Errorf("%d keys are in memory, want none", recent)
	}
	r.expectKeysKnown(hooks, 0, rounds)
}

// TestSlicesOfFormat2 checks that slices of format 2 are searched as they are, and then merged into slices that keep
// lifetimes apart.
//
// Release 0.3 wrote the file with slices of ten keys, at the time of storetest.NewClock. The topics "short" and "long"
// have the keys 0 to 52, for a minute and for a week. An expired slice waits to be deleted.
func TestSlicesOfFormat2(t *testing.T) {
	t.Parallel()
	const keys = 53
	dir, clock := t.TempDir(), storetest.NewClock()
	packed, err := os.ReadFile("testdata/slices-0.3.db.gz")
	if err != nil {
		t.Fatal(err)
	}

	unpacker, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}

	file, err := io.ReadAll(unpacker)
	if err = errors.Join(err, os.WriteFile(filepath.Join(dir, "oncelog.db"), file, 0o600)); err != nil {
		t.Fatal(err)
	}

	clock.Add(3 * time.Second)
	r := newRigIn(t, dir, bolt.WithSliceKeys(bolt.Options{Now: clock.Now}, 10))
	short, long := store.Partition{Topic: "short"}, store.Partition{Topic: "long"}
	for _, old := range []int{10, 0} {
		if st := r.Slices(); st.Old != old {
			t.Errorf("slices = %+v, want %d old ones", st, old)
		}
		r.expectKeysKnown(short, 0, keys)
		r.expectKeysKnown(long, 0, keys)
		if !r.appendKeyed(long, "7") { // which compares the payload
			t.Error("a retry was stored again, want a duplicate")
		}
		r.maintainKeys()
		r.restart(r.crash)
	}

	before, _ := r.KeyBytes()
	clock.Add(time.Minute)
	r.maintainKeys()
	if after, _ := r.KeyBytes(); after > before*2/3 {
		t.Errorf("the keys took %d bytes, and %d after half of them expired; want at most two thirds", before, after)
	}

	r.expectKeysKnown(long, 0, keys)
	r.close()
	r.check()
}

// TestFollowerMerges checks that a standby does not take over with more filters than its leader had.
func TestFollowerMerges(t *testing.T) {
	t.Parallel()
	o := smallSlices(bolt.Options{DiskReserve: -1})
	leader, log := newLeader(t, o)
	p := leader.createTopic("t", nil)
	leader.flushSlices(p, 0, 30)
	leader.close()
	dir, ticks := t.TempDir(), time.Duration(0)
	if err := log.base.load(dir); err != nil {
		t.Fatal(err)
	}

	hurried := o
	hurried.Steady = func() time.Duration { ticks += time.Minute; return ticks } // so that each slot is followed by maintenance
	f, err := bolt.OpenFollower(dir, hurried)
	if err != nil {
		t.Fatal(err)
	}

	for n := range log.groups {
		for _, groups := range [][]bolt.Group{log.groups[n : n+1], nil} {
			if err := f.Follow(bolt.Place{Slot: uint64(n + 1)}, groups, nil); err != nil {
				t.Fatal(err)
			}
			f.Slices()
		}
	}

	if st := f.Slices(); st.Depth == 0 {
		t.Errorf("the follower's slices = %+v, want at least one merge", st)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	log.lead(t, dir, o).expectKeysKnown(p, 0, 30*perSlice)
}

// damageSlice flips a bit in the first row of a kind of the first slice: 0 is its header, 1 its filter, and 2 its keys.
func (r *rig) damageSlice(kind byte) {
	r.t.Helper()
	r.editFile(func(tx *bbolt.Tx) error {
		b := tx.Bucket([]byte("keys"))
		first, _ := b.Cursor().Seek([]byte{3})
		k, v := b.Cursor().Seek(append(bytes.Clone(first[:9]), kind))
		v = bytes.Clone(v)
		v[len(v)/2] ^= 4
		return b.Put(bytes.Clone(k), v)
	})
}

// TestMergeWithADamagedSlice checks that a merge does not make keys that cannot be read look unknown, and the others go
// on.
func TestMergeWithADamagedSlice(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), smallSlices(bolt.Options{}))
	p := r.createTopic("t", nil)
	r.flushSlices(p, 0, 16)
	r.close()
	r.damageSlice(2)
	r.open()
	defer r.close()

	r.maintainKeys()
	if _, err := r.Commit(ctx, numberedRecords(p, 0, 1)); store.CodeOf(err) != store.CodeRecordsDamaged {
		t.Errorf("Commit with a key of the damaged row = %v, want records-damaged", err)
	}
	if st := r.Slices(); st.Depth != 1 {
		t.Errorf("slices = %+v, want depth 1 after a merge", st)
	}
	if logged := r.log.String(); !strings.Contains(logged, "cannot be read") {
		t.Errorf("the log has %q, want a message that keys cannot be read", logged)
	}
	r.mustAppend(plain(p, 1))
}

// TestRestoreRewritesASlice checks that no key is lost with the header or the filter of its slice.
func TestRestoreRewritesASlice(t *testing.T) {
	t.Parallel()
	for kind := range byte(2) {
		r := newRigIn(t, t.TempDir(), smallSlices(bolt.Options{}))
		p := r.createTopic("t", nil)
		r.flushSlices(p, 0, 2)
		r.close()
		r.damageSlice(kind)
		dir := filepath.Join(t.TempDir(), "data")
		rep, err := bolt.Restore(ctx, dir, bytes.NewReader(r.readFiles()["oncelog.db"]), bolt.RestoreOptions{Damaged: true})
		if err != nil || len(rep.Problems) == 0 {
			t.Fatalf("Restore = %+v, %v; want success with problems", rep, err)
		}

		next := newRigIn(t, dir, r.opts)
		next.expectKeysKnown(p, 0, 2*perSlice)
		next.close()
		next.check()
	}
}
