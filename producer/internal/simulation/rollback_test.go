package simulation

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// rollBack restarts the server on an earlier copy of its directory, while the producer and the workers go on. The
// records since the copy are gone, but no new one may be lost or skipped.
func (w *world) rollBack(rng random) {
	beforeCopy, afterCopy := w.workBeforeCopy, w.workAfterCopy
	if rng.percent(50) {
		beforeCopy, afterCopy = w.delayCommitsBeforeCopy, w.delayCommitsAfterCopy
	}

	beforeCopy(rng.fork())
	w.readLog()
	w.stepf("the data directory is copied")
	copied, logThen := w.copyDirectory(), slices.Clone(w.log)

	w.startReadLoop(rng.fork())
	afterCopy(rng.fork())
	w.readLog()
	w.readDeadLetters()
	w.killServer()
	undone := w.noteRollback(logThen)
	w.stepf("the copy replaces the data directory, which undoes %d records", undone)
	w.dir = copied
	time.Sleep(rng.upTo(time.Second))

	// A client that comes back early finds its offsets out of range. One that comes back late finds other records
	// there.
	for _, name := range []string{serialName, poolName, transformName, atReadLoops} {
		w.inject(fault{kind: lostRequests, place: name, percent: 100, symptom: reset}, rng.upTo(4*time.Second))
	}

	w.startServer()
	w.sendGood(undone+5*w.Partitions, 10)
	time.Sleep(4 * time.Second)
}

// workBeforeCopy lets the copy catch the clients at a random point of their work.
func (w *world) workBeforeCopy(rng random) {
	w.sendBurst(rng)
	time.Sleep(rng.upTo(3 * time.Second))
}

// workAfterCopy fills the time that a rollback will undo with records and faults.
func (w *world) workAfterCopy(rng random) {
	for range 3 {
		time.Sleep(rng.upTo(time.Second))
		pick(rng, w.sendBurst, w.sendBurst, w.injectNetworkFault, w.toggleProgram)(rng.fork())
	}
	time.Sleep(rng.upTo(2 * time.Second))
}

// delayCommitsBeforeCopy lets the copy have the workers' leases and records, but not the results and dead letters for
// those records. No cursor reveals that loss.
func (w *world) delayCommitsBeforeCopy(rng random) {
	w.sendGood(w.Partitions, 10)
	time.Sleep(time.Second)
	w.stallWorkers(400 * time.Millisecond)
	for partition := range w.Partitions {
		w.sendToPartition(rng, partition, 1, 10, good, good, poison)
	}
	time.Sleep(300 * time.Millisecond)
}

// delayCommitsAfterCopy makes the workers' commits arrive after the rollback, when other records have taken the lost
// offsets. Only one partition gets new records, so a transaction can mix commits that are still valid with one that is
// not.
func (w *world) delayCommitsAfterCopy(rng random) {
	time.Sleep(time.Second)                  // The commits that were delayed before the copy arrive.
	untilRollback := w.Lease/3 + time.Second // Each lease needs a renewal in this time.
	w.sendToPartition(rng, rng.IntN(w.Partitions), 3, 10, good)
	w.stallWorkers(untilRollback + 3*time.Second)
	time.Sleep(untilRollback)
}

func (w *world) stallWorkers(lasts time.Duration) {
	for _, name := range []string{serialName, poolName, transformName} {
		w.inject(fault{kind: stall, place: name}, lasts)
	}
}

// noteRollback goes back to an earlier log, and returns how many records that removes.
func (w *world) noteRollback(earlier [][]*record) (undone int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for p := range w.log {
		w.forgotten[p] = true
		earlier[p] = slices.Clip(earlier[p]) // New records must not overwrite those of logBeforeRollback.
		for _, rec := range w.log[p][len(earlier[p]):] {
			rec.undone = true
			undone++
		}
	}
	w.log, w.logBeforeRollback = earlier, w.log
	return undone
}

// copyDirectory copies the files of the running server. All its goroutines must be waiting, so that the copy is of one
// moment, like the snapshot of a disk.
func (w *world) copyDirectory() (dir string) {
	dir = w.t.TempDir()
	files, err := os.ReadDir(w.dir)
	w.must(err)
	for _, f := range files {
		w.copyFile(filepath.Join(w.dir, f.Name()), filepath.Join(dir, f.Name()))
	}
	return dir
}

// copyFile leaves holes for zeros, which make up nearly all of the main file's 64 MiB.
func (w *world) copyFile(from, to string) {
	in, err := os.Open(from)
	w.must(err)
	defer in.Close()
	out, err := os.Create(to)
	w.must(err)
	defer out.Close()

	block, zeros := make([]byte, 64<<10), make([]byte, 64<<10)
	for at := int64(0); ; {
		n, err := in.Read(block)
		if errors.Is(err, io.EOF) {
			w.must(out.Truncate(at))
			return
		}
		if err == nil && !bytes.Equal(block[:n], zeros[:n]) {
			_, err = out.WriteAt(block[:n], at)
		}
		w.must(err)
		at += int64(n)
	}
}
