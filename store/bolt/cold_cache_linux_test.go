package bolt_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// newRigOnDisk avoids the usual temporary directory, which may be in memory.
func newRigOnDisk(t *testing.T, o bolt.Options) *rig {
	t.Helper()
	dir, err := os.MkdirTemp("/var/tmp", "oncelog-test-") //nolint:usetesting // see above
	if err != nil {
		t.Skip("there is no directory on a disk:", err)
	}

	r := newRigIn(t, dir, o)
	t.Cleanup(func() {
		r.close()
		os.RemoveAll(dir)
	})
	return r
}

// whileCold restarts the store without its file in the page cache. It returns how often work then had to wait for the
// disk in a page fault, and how many bytes it has read.
func (r *rig) whileCold(work func()) (faults, bytesRead int64) {
	r.t.Helper()
	r.close()
	r.open()
	file, err := os.Open(filepath.Join(r.dir, "oncelog.db"))
	r.succeed(err)
	defer file.Close()
	r.succeed(unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED))

	var before, after unix.Rusage
	r.succeed(unix.Getrusage(unix.RUSAGE_SELF, &before))
	work()
	r.succeed(unix.Getrusage(unix.RUSAGE_SELF, &after))
	return after.Majflt - before.Majflt, 512 * (after.Inblock - before.Inblock)
}

// It is not parallel, because it counts the page faults of the whole process.
func TestColdScansPrefetch(t *testing.T) {
	const mibPerTopic, maxFaultsPerMiB = 4, 32 // without prefetching, there are 128 to 256
	r := newRigOnDisk(t, bolt.WithPackingCheckpoints(bolt.Options{}))
	a, b := r.ledger("a", 64<<10, 1<<30), r.ledger("b", 64<<10, 1<<30)
	for range mibPerTopic * 2 {
		a.add(8, 1)
		b.add(8, 1)
		r.succeed(r.Checkpoint()) // so that the pages of the topics alternate in the file
	}

	faults, read := r.whileCold(func() { a.expect(r.Store) })
	if read < mibPerTopic<<20/2 {
		t.Skip("the file stays in memory")
	}
	if faults > maxFaultsPerMiB*mibPerTopic {
		t.Errorf("reading %d MiB took %d page faults, want at most %d per MiB", mibPerTopic, faults, maxFaultsPerMiB)
	}
	if read > mibPerTopic<<20*5/4 {
		t.Errorf("reading %d MiB took %d bytes from the disk, want at most a quarter more", mibPerTopic, read)
	}

	_, read = r.whileCold(func() {
		_, err := r.Read(ctx, store.Read{Partition: a.p, Offset: 20, MaxRecords: 1})
		r.succeed(err)
	})
	if read > 320<<10 {
		t.Errorf("%d bytes were read for a record of 64 KiB, want at most 320 KiB", read)
	}

	if _, read = r.whileCold(func() { r.succeed(r.Tidy(ctx)) }); read > mibPerTopic<<20/2 {
		t.Errorf("tidying has read %d bytes, although checkpoints had left it nothing to compress", read)
	}

	if faults, _ = r.whileCold(func() { r.takeBackup() }); faults > 2*maxFaultsPerMiB*mibPerTopic {
		t.Errorf("a backup took %d page faults, want at most %d", faults, 2*maxFaultsPerMiB*mibPerTopic)
	}

	faults, _ = r.whileCold(func() {
		r.succeed(r.DeleteTopic(ctx, "a"))
		r.succeed(r.Purge())
	})
	if faults > maxFaultsPerMiB*mibPerTopic {
		t.Errorf("a deletion took %d page faults, want at most %d", faults, maxFaultsPerMiB*mibPerTopic)
	}
}

func TestDeletionReturnsSpaceAsItGoes(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r := newRig(t, bolt.WithEnoughFree(bolt.WithPunchEvery(bolt.Options{}, 8<<20), 1))
	a := plain(r.createTopic("t", nil), 512<<10)
	for range 160 {
		r.mustAppend(a)
	}
	r.succeed(r.Checkpoint())

	r.succeed(r.DeleteTopic(ctx, "t"))
	r.succeed(r.Purge()) // leaves out the last step of tidying, which returns all free space

	if returned := r.Stats().ReturnedBytes; returned < 48<<20 {
		t.Errorf("%d of 80 MiB have been returned, want at least 48", returned>>20)
	}
}

func TestSpaceComesBackBetweenPasses(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.WithRoundEvery(bolt.WithPunchEvery(bolt.Options{}, 2<<20), time.Hour))
	r.ledger("t", 64<<10, 1<<30).add(48, 1)
	r.succeed(r.Tidy(ctx)) // the next pass is an hour away
	before := r.Stats().ReturnedBytes

	r.succeed(r.DeleteTopic(ctx, "t"))

	r.waitUntil("the space is back", func() bool { return r.Stats().ReturnedBytes > before+2<<20 })
}
