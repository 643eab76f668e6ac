package bolt_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

func (r *rig) measure(name string) int64 {
	all := r.Measures()
	return all[slices.IndexFunc(all, func(m store.Measure) bool { return m.Name == name })].Value
}

// packs returns the offsets of the packs in the file.
func (r *rig) packs() (offsets []int64) {
	_ = r.View(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte("batches")).ForEach(func(k, v []byte) error {
			if len(k) == 16 && v[0] == 'P' {
				offsets = append(offsets, int64(k[14])<<8|int64(k[15]))
			}
			return nil
		})
	})
	return offsets
}

// TestRemovedRecordsLeaveAllFiles checks that after a tidying pass, neither the file, nor the journal, nor a backup has
// a record that was erased, trimmed or deleted, whether it was in a pack, in a row of its own, or only in the journal.
func TestRemovedRecordsLeaveAllFiles(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]bolt.Options{"punched": {}, "overwritten": bolt.WithoutHoles(bolt.Options{})} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, o)
			l, doomed := r.ledger("t", 1000, 64<<20), r.ledger("doomed", 1000, 64<<20)
			l.add(70, 10)
			doomed.add(3, 1)
			r.tidy()
			l.add(3, 1)
			if found, packs := l.findIn(readDataDir(t, r.dir), 5, 400, 690, 701), r.packs(); len(found) != 4 || len(packs) != 2 {
				t.Fatalf("at first, the files have the offsets %v and packs at %v; want 4 offsets and 2 packs", found, packs)
			}

			l.trim(295)
			l.erase(292, 400, 401, 690, 701)
			if err := r.DeleteTopic(ctx, "doomed"); err != nil {
				t.Fatal(err)
			}

			doomed.earliest = doomed.next
			backup := r.takeBackup()
			r.tidy()

			for what, content := range map[string][]byte{"the backup": backup, "the data directory": readDataDir(t, r.dir)} {
				l.expectGone(what, content)
				doomed.expectGone(what, content)
			}

			l.expect(r.Store)
			l.expect(r.restore(backup).Store)
			r.restart(r.crash)
			l.expect(r.Store)
		})
	}
}

// TestTrimmedRecordsLeaveTheFirstBatch checks that trimmed records leave a partly trimmed batch, also if the earliest
// offset advances within that batch, or during a read.
func TestTrimmedRecordsLeaveTheFirstBatch(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	l := r.ledger("t", 100, 64<<20)
	l.add(1, 5)
	l.trim(1)
	l.erase(1)
	l.expectGone("a backup", r.takeBackup())

	got, err := r.ReadAfter(store.Read{Partition: l.p, Offset: 4, MaxRecords: 10, MaxBytes: 1 << 20}, func() {
		l.trim(3)
		r.tidy()
	})
	if err != nil || len(got.Batches) != 1 || got.Batches[0].BaseOffset != 3 {
		t.Errorf("Read during a trim = %+v, %v; want one batch at offset 3", got.Batches, err)
	}

	l.expectGone("the data directory", readDataDir(t, r.dir))
	r.restart(r.crash)
	l.expect(r.Store)
}

// TestCompactionTidies checks that a compaction does not copy what was erased or trimmed just before the store was
// closed.
func TestCompactionTidies(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	l := r.ledger("t", 100, 64<<20)
	l.add(5, 10)
	l.trim(25)
	l.erase(44)
	r.close()
	if _, _, err := bolt.Compact(ctx, r.dir, nil); err != nil {
		t.Fatal(err)
	}

	l.expectGone("the data directory", readDataDir(t, r.dir))
	r.open()
	l.expect(r.Store)
}

// TestRandomTidying randomly mixes all operations that affect tidying, with concurrent readers.
func TestRandomTidying(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testrun.Size(1, 3)) {
		rnd, r := rand.New(rand.NewPCG(seed, 39)), newRig(t, bolt.Options{})
		l := r.ledger("t", 600, 700<<10)
		l.add(1, 1)

		for range testrun.Size(40, 100) {
			switch rnd.IntN(12) {
			case 0, 1, 2:
				l.add(1+rnd.IntN(12), []int{1, 1, 7, 40, 500}[rnd.IntN(5)]/(1+rnd.IntN(2))+1)
			case 3, 4, 5:
				from := l.earliest/2 + rnd.Int64N(l.next-l.earliest/2)
				offsets := []int64{rnd.Int64N(l.next), l.next - 1}
				for offset := from; offset < min(from+rnd.Int64N(900), l.next); offset += 1 + rnd.Int64N(3)/2 {
					offsets = append(offsets, offset)
				}
				l.erase(offsets...)
			case 6:
				l.trim(l.earliest + rnd.Int64N(l.next-l.earliest+1))
			case 7:
				r.restart([]func(){r.crash, r.close}[rnd.IntN(2)])
			case 8:
				l.expectGone("a backup", r.takeBackup())
			default:
				var readers errgroup.Group
				readers.Go(func() error { _, err := l.read(r.Store, l.earliest, 3); return err })
				r.tidy()
				if err := readers.Wait(); err != nil {
					t.Fatalf("seed %d: a read during a tidying pass: %v", seed, err)
				}
				l.expectGone(fmt.Sprint("seed ", seed, ": the data directory"), readDataDir(t, r.dir))
				l.expect(r.Store)
			}
		}
	}
}

// TestReadsDuringErasures checks that a read that began before an erasure does not report damage when it finds the
// record gone from the bbolt file.
func TestReadsDuringErasures(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	l := r.ledger("t", 100, 64<<20)
	l.add(2, 2)
	r.tidy()

	for offset := range int64(3) { // part of a batch, the rest of its pack, and so on
		got, err := r.ReadAfter(store.Read{Partition: l.p, MaxRecords: 10, MaxBytes: 1 << 20}, func() {
			l.erase(offset)
			r.tidy()
		})
		if err != nil || len(got.Batches) == 0 || got.Batches[0].BaseOffset < offset {
			t.Errorf("Read while offset %d is erased = %d batches, %v; want batches from that offset on", offset, len(got.Batches), err)
		}
		r.expectAdvice() // none, because nothing is damaged
	}
}

// TestPackingIsInvisible checks that reads, headers and descriptions stay the same, and the file takes less space.
func TestPackingIsInvisible(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p, pid := r.createTopic("t", func(c *store.Config) { c.SegmentBytes = 3 << 20 }), r.newPID()
	for i := range 300 {
		r.mustAppend(plain(p, []int{10, 9000, 40_000, 300_000}[i%3+i%50/49]))
		r.mustAppend(idempotent(p, pid, 0, int64(2*i), 2))
	}

	look := func() string {
		headers, err := r.Headers(ctx, p, 0, 1000)
		info, errInfo := r.Partition(ctx, p)
		for i := range headers {
			headers[i].Producer = nil
		}
		return fmt.Sprint(headers, err, info, errInfo)
	}

	before := look()
	r.tidy()
	if look() != before {
		t.Error("headers or the description have changed")
	}

	r.expect()
	r.expectDuplicate(idempotent(p, pid, 0, 598, 2))
	st := r.Stats()
	if st.RecordBytes < 5<<20 {
		t.Errorf("got %d bytes of records, want at least 5 MiB", st.RecordBytes)
	}
	if size := r.measure("store_allocated_bytes"); runtime.GOOS == "linux" && size > st.RecordBytes/5 {
		t.Errorf("%d bytes of records take %d on disk, want at most a fifth", st.RecordBytes, size)
	}

	r.tidy()
	writes := r.Writes()
	if r.tidy(); r.Writes() != writes {
		t.Error("a tidying pass with nothing to do has written to the file")
	}
	r.restart(r.crash)
}

// TestPunchingWaitsForReaders checks that an old transaction keeps its pages, and holds up the pass but no checkpoint.
func TestPunchingWaitsForReaders(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	l, other := r.ledger("t", 1000, 64<<20), r.createTopic("other", nil)
	l.add(10, 10)
	r.tidy()

	tidied := make(chan error, 1)
	err := r.View(func(tx *bbolt.Tx) error {
		l.trim(l.next)
		go func() { tidied <- r.Tidy(ctx) }()
		r.waitUntil("the journal is wiped", func() bool {
			first, errFirst := os.ReadFile(filepath.Join(r.dir, "journal.0"))
			return errFirst == nil && r.Garbage() == 0 && len(l.findIn(first, 0)) == 0
		})

		for range 10 {
			r.mustAppend(plain(other, 10))
			if err := r.Checkpoint(); err != nil {
				return err
			}
			time.Sleep(5 * time.Millisecond)
		}

		var rows []byte
		err := tx.Bucket([]byte("batches")).ForEach(func(_, v []byte) error { rows = append(rows, v...); return nil })
		if found := l.findIn(rows, l.removed()...); len(found) != 100 || len(tidied) > 0 {
			t.Errorf("the reader sees %d records and %d passes have ended; want 100 records and no pass", len(found), len(tidied))
		}
		return err
	})

	if err := errors.Join(err, <-tidied); err != nil {
		t.Fatal(err)
	}
	l.expectGone("the data directory", readDataDir(t, r.dir))
}

// TestTidyingStartsAutomatically checks that tidying passes start automatically, and finish what was left when the store
// was killed.
func TestTidyingStartsAutomatically(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	l := r.ledger("t", 1000, 64<<20)
	l.add(30, 10)
	l.erase(7)
	if err := r.Purge(); err != nil {
		t.Fatal(err)
	}

	l.erase(17)
	r.opts = bolt.WithoutRounds(bolt.WithRoundEvery(r.opts, 5*time.Millisecond))
	r.restart(r.crash)
	r.waitUntil("a tidying pass has ended", func() bool { return r.measure("tidy_timestamp_seconds") > 0 })
	l.expectGone("the data directory", readDataDir(t, r.dir))
	packs := len(r.packs())
	l.add(30, 10)
	r.waitUntil("the new run is packed", func() bool { return len(r.packs()) > packs })
	l.expect(r.Store)
}

// TestFullStoreIsTrimmed checks that a trim within a segment makes space without waiting for the next pass, and
// erasures work before.
func TestFullStoreIsTrimmed(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.WithRoundEvery(bolt.Options{MaxBytes: 2 << 20}, time.Hour))
	l := r.ledger("t", 1000, 64<<20)
	l.add(25, 100)
	if err := errors.Join(r.Checkpoint(), r.Sweep(ctx)); err != nil {
		t.Fatal(err)
	}

	r.expectRefused(l.batch(1), store.CodeStorageFull)
	l.erase(2400)
	l.trim(2050)
	r.waitUntil("there is room", func() bool { return r.Ready() == nil })
	if r.measure("tidy_timestamp_seconds") > 0 && r.measure("erased_records_total") != 1 {
		t.Error("the erasure was not counted")
	}

	l.add(1, 1)
	l.expect(r.Store)
}

// TestNoPackingOnFullDisk checks that erased records still leave, and packing goes on when there is space again.
// Packing must not use up the reserved disk space.
func TestNoPackingOnFullDisk(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	l := r.ledger("t", 1000, 64<<20)
	l.add(30, 10)
	l.add(1, 1)
	r.opts.DiskReserve = 1 << 60
	r.restart(r.close)
	l.erase(300)
	r.tidy()
	l.expectGone("the data directory", readDataDir(t, r.dir))
	if packs := r.packs(); len(packs) > 0 {
		t.Errorf("got packs at %v on a full disk, want none", packs)
	}

	r.opts.DiskReserve = -1
	r.restart(r.close)
	if r.tidy(); len(r.packs()) == 0 {
		t.Error("nothing is packed, although there is room")
	}
}

// TestDamagedPack checks that a damaged pack loses only its own run of batches. Erasing the whole run repairs the
// partition.
func TestDamagedPack(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	l := r.ledger("t", 1000, 64<<20)
	l.add(90, 10)
	r.tidy()
	packs := r.packs()
	r.corruptBatch(packs[1])
	if rep, err := bolt.Check(r.dir, nil); err != nil || len(rep.Problems) != 1 || !strings.Contains(rep.Problems[0], "pack") {
		t.Fatalf("Check = %+v, %v; want one problem with a pack", rep, err)
	}

	r.open()
	l.erase(3, packs[1]+3)
	if err := r.Tidy(ctx); store.CodeOf(err) != store.CodeRecordsDamaged {
		t.Errorf("Tidy = %v, want records-damaged", err)
	}
	if len(l.findIn(readDataDir(t, r.dir), 3)) > 0 {
		t.Error("the erased offset 3 is still on disk, want its intact pack rewritten")
	}

	dir := filepath.Join(t.TempDir(), "data")
	if rep, err := bolt.Restore(ctx, dir, bytes.NewReader(r.takeBackup()), bolt.RestoreOptions{Damaged: true}); err != nil ||
		len(rep.Problems) != 1 {
		t.Fatalf("Restore = %+v, %v; want one problem", rep, err)
	}

	restored := newRigIn(t, dir, bolt.Options{})
	defer restored.close()
	want := l.next - (packs[2] - packs[1]) - 1
	if kept, err := l.read(restored.Store, 0, 50); err != nil || int64(len(kept)) != want {
		t.Errorf("read %d records after the repair, %v; want %d", len(kept), err, want)
	}

	before, err := l.read(r.Store, 0, 50)
	_, errLast := l.read(r.Store, packs[2]-1, 50)
	after, errAfter := l.read(r.Store, packs[2], 50)
	if int64(len(before)) != packs[1]-1 || store.CodeOf(err) != store.CodeRecordsDamaged {
		t.Errorf("read %d records before the pack, %v; want %d, and records-damaged", len(before), err, packs[1]-1)
	}
	if store.CodeOf(errLast) != store.CodeRecordsDamaged {
		t.Errorf("read of the pack's last record = %v, want records-damaged", errLast)
	}
	if int64(len(after)) != l.next-packs[2] || errAfter != nil {
		t.Errorf("read %d records after the pack, %v; want %d", len(after), errAfter, l.next-packs[2])
	}

	for offset := packs[1]; offset < packs[2]; offset += 10 {
		l.erase(offset, offset+1, offset+2, offset+3, offset+4, offset+5, offset+6, offset+7, offset+8, offset+9)
	}
	r.tidy()
	l.expectGone("the data directory", readDataDir(t, r.dir))
	l.expect(r.Store)
}

// TestDamagedBatchIsNotPacked checks that a damaged batch stays damaged, and that a row that is missing after a pack is
// not mistaken for a hole.
func TestDamagedBatchIsNotPacked(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	l := r.ledger("t", 500, 64<<20)
	l.add(120, 10)
	r.corruptBatch(50)

	r.editFile(func(tx *bbolt.Tx) error {
		b := tx.Bucket([]byte("batches"))
		first, _ := b.Cursor().First()
		return b.Delete(append(bytes.Clone(first[:15]), 100))
	})

	r.open()
	r.tidy()
	if packs := r.packs(); len(packs) != 3 || packs[1] != 60 {
		t.Errorf("got packs at %v, want 3 with the second at 60", packs)
	}

	for from, want := range map[int64]int{0: 50, 60: 40} {
		if got, err := l.read(r.Store, from, 50); len(got) != want || store.CodeOf(err) != store.CodeRecordsDamaged {
			t.Errorf("from offset %d: read %d records, %v; want %d, and records-damaged", from, len(got), err, want)
		}
	}

	r.close()
	if rep, err := bolt.Check(r.dir, nil); err != nil || len(rep.Problems) != 2 {
		t.Errorf("Check = %+v, %v; want 2 problems", rep, err)
	}
}

// TestFollowerTidies checks that a follower erases what the leader does, in its own tidying passes. A base has no
// erased record.
func TestFollowerTidies(t *testing.T) {
	t.Parallel()
	r, log := newLeader(t, bolt.Options{})
	l := r.ledger("t", 1000, 64<<20)
	l.add(40, 10)
	l.trim(25)
	if r.ErasedAt().IsZero() {
		t.Error("a trim does not count as an erasure")
	}

	l.erase(100, 399)
	if last := log.groups[len(log.groups)-1]; !last.Reshapes || r.ErasedAt().IsZero() {
		t.Errorf("the erasure's group has Reshapes = %v, and ErasedAt = %v; want true and a time", last.Reshapes, r.ErasedAt())
	}

	base, err := r.Base(ctx)
	if err != nil {
		t.Fatal(err)
	}

	l.expectGone("a base", readBase(t, base).content)
	dir := t.TempDir()
	if err := errors.Join(base.Close(), log.base.load(dir)); err != nil {
		t.Fatal(err)
	}

	f, err := bolt.OpenFollower(dir, bolt.WithRoundEvery(bolt.Options{}, time.Millisecond))
	for i := 0; err == nil && i < len(log.groups); i++ {
		err = f.Follow(bolt.Place{Slot: uint64(i + 1)}, log.groups[i:i+1], nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Tidy(ctx), f.Close()); err != nil {
		t.Fatal(err)
	}

	l.expectGone("the follower", readDataDir(t, dir))
	erasedAt := r.ErasedAt()
	r.close()
	next := log.lead(t, dir, bolt.Options{})
	if l.expect(next.Store); !next.ErasedAt().Equal(erasedAt) {
		t.Errorf("the follower has the last erasure at %v, want the leader's %v", next.ErasedAt(), erasedAt)
	}
}
