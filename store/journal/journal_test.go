package journal_test

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store/journal"
)

func TestReplay(t *testing.T) {
	dir := t.TempDir()
	if _, err := journal.Open(dir, journalID, false); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Open without a journal = %v, want ErrNotExist", err)
	}

	j := openAndReplay(t, dir, 0, 0)
	writeGroups(t, j, 1, 50)
	size := j.Size()
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}

	for after := uint64(0); after <= 50; after += 10 {
		openAndReplay(t, dir, after, 50).Close()
	}

	j = openAndReplay(t, dir, 30, 50)
	if j.Size() != size {
		t.Errorf("the reopened journal has %d bytes, want %d", j.Size(), size)
	}
	writeGroups(t, j, 51, 60)
	j.Close()
	openAndReplay(t, dir, 0, 60)

	// A new journal can start beside a database that has been in use, as after a restore.
	dir = t.TempDir()
	j = openAndReplay(t, dir, 100, 100)
	writeGroups(t, j, 101, 102)
	j.Close()
	openAndReplay(t, dir, 100, 102)
}

// A payload is written correctly whether it fits into Begin's buffer or outgrows it. It is not copied again.
func TestPayloadsOfAnySizeAreWrittenWithoutCopy(t *testing.T) {
	dir := t.TempDir()
	j := openAndReplay(t, dir, 0, 0)
	var want [][]byte
	for i, n := range []int{0, 1, 5000, 4064, 4065, 300_000, 10, 299_000} {
		b := bytes.Repeat([]byte{byte(i + 1)}, n)
		want = append(want, b)
		if _, err := j.Write(append(j.Begin(), b...)); err != nil {
			t.Fatal(err)
		}
	}

	b := bytes.Repeat([]byte{1}, 200_000)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range 6 {
		want = append(want, b)
		_, _ = j.Write(append(j.Begin(), b...))
	}
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n >= uint64(len(b)) {
		t.Errorf("six writes allocated %d bytes, want less than the %d of one payload", n, len(b))
	}

	j.Close()
	j, err := journal.Open(dir, journalID, true)
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()

	last, err := j.Replay(0, func(group uint64, got []byte) error {
		if !bytes.Equal(got, want[group-1]) {
			t.Errorf("group %d has a wrong payload of %d bytes, want %d bytes", group, len(got), len(want[group-1]))
		}
		return nil
	})
	if err != nil || last != uint64(len(want)) {
		t.Errorf("Replay = %d, %v; want %d", last, err, len(want))
	}
}

// TestTornLastFrameIsDropped cuts off and tears the last frame. The journal must end before it, or have all of it, and
// continue from there. There may be an older frame below it.
func TestTornLastFrameIsDropped(t *testing.T) {
	const sector = 512
	for last := uint64(20); last < 24; last++ {
		dir := t.TempDir()
		j := openAndReplay(t, dir, 0, 0)
		writeGroups(t, j, 1, 10)
		rotate(t, j)
		writeGroups(t, j, 11, 12)
		rotate(t, j)
		writeGroups(t, j, 13, 14)
		rotate(t, j) // back to the first file
		writeGroups(t, j, 15, last-1)
		before, err := os.ReadFile(journalFile(dir, 0))
		if err != nil {
			t.Fatal(err)
		}

		writeGroups(t, j, last, last)
		j.Close()
		after, err := os.ReadFile(journalFile(dir, 0))
		if err != nil {
			t.Fatal(err)
		}

		var changed []int
		for at := 0; at < len(after); at += sector {
			if !bytes.Equal(before[at:at+sector], after[at:at+sector]) {
				changed = append(changed, at)
			}
		}

		for n := range 30 {
			torn := slices.Clone(before)
			for i, at := range changed {
				// The first 15 rounds keep a prefix of the sectors, and the others a random subset.
				inPrefix := n < 15 && i < n*len(changed)/15
				if inPrefix || n >= 15 && rand.IntN(8) > 0 {
					copy(torn[at:], after[at:at+sector])
				}
			}

			want := last - 1
			if bytes.Equal(torn, after) {
				want = last
			}
			if err := os.WriteFile(journalFile(dir, 0), torn, 0o600); err != nil {
				t.Fatal(err)
			}

			j := openAndReplay(t, dir, 12, want)
			writeGroups(t, j, want+1, last+2)
			j.Close()
			openAndReplay(t, dir, 12, last+2).Close()
		}
	}
}

// TestDamagedFrameIsDetected damages each frame in turn. The last one counts as torn, any other as damaged, even if all
// later frames are in the next file.
func TestDamagedFrameIsDetected(t *testing.T) {
	const groups, inFirst = 7, 5
	at := frameOffsets(inFirst)
	for bad := uint64(1); bad <= inFirst; bad++ {
		for _, rotated := range []bool{false, true} {
			for _, part := range []int{0, 17, 25, 29, 32, 32 + len(payload(bad)) - 1} {
				dir := t.TempDir()
				j := openAndReplay(t, dir, 0, 0)
				writeGroups(t, j, 1, inFirst)
				if rotated {
					rotate(t, j)
					writeGroups(t, j, inFirst+1, groups)
				}

				j.Close()
				editFile(t, journalFile(dir, 0), func(b []byte) { b[at[bad]+part] ^= 0x10 })
				if bad == inFirst && !rotated {
					openAndReplay(t, dir, 0, bad-1).Close()
					openAndReplay(t, dir, bad, bad) // the database has it
					continue
				}

				last := uint64(inFirst)
				if rotated {
					last = groups
				}

				openAndReplay(t, dir, bad, last).Close() // the database has it
				j, err := journal.Open(dir, journalID, true)
				if err != nil {
					t.Fatal(err)
				}
				if last, err := replay(t, j, 0); !errors.Is(err, journal.ErrDamaged) || last != bad-1 {
					t.Errorf("with group %d damaged, Replay = %d, %v; want %d, ErrDamaged", bad, last, err, bad-1)
				}
				if _, err := j.Write(append(j.Begin(), payload(bad)...)); !errors.Is(err, journal.ErrDamaged) {
					t.Errorf("Write to a damaged journal = %v, want ErrDamaged", err)
				}
				j.Close()
			}
		}
	}
}

// TestReplayAfterRotationsAndRestarts runs many checkpoints and restarts. The journal must always be able to continue
// from either of the last two checkpoints, and its files must stop growing.
func TestReplayAfterRotationsAndRestarts(t *testing.T) {
	dir := t.TempDir()
	r := rand.New(rand.NewPCG(1, 2))
	j := openAndReplay(t, dir, 0, 0)

	last, begun, committed := uint64(0), uint64(0), [2]uint64{}
	size := int64(0)
	for i := range 1000 {
		switch r.IntN(9) {
		case 0, 1: // a checkpoint begins, the one before having been committed
			if begun > committed[1] {
				committed = [2]uint64{committed[1], begun}
			}
			rotate(t, j)
			begun = last
		case 2, 3: // a restart
			if r.IntN(3) == 0 { // after the checkpoint was committed
				committed = [2]uint64{committed[1], begun}
			}
			j.Close()
			openAndReplay(t, dir, committed[0], last).Close()
			j = openAndReplay(t, dir, committed[1], last)
			begun = committed[1]
		default:
			writeGroups(t, j, last+1, last+1)
			last++
		}
		if i == 500 {
			size = j.Size()
		}
	}
	if j.Size() > size+2<<20 {
		t.Errorf("the journal grew from %d to %d bytes in the second half, want at most 2 MiB more", size, j.Size())
	}
}

// Checkpoints without new groups do not free the newest frames. A torn write over them would make the journal look
// older than the database.
func TestIdleRotationsKeepNewestFrames(t *testing.T) {
	dir := t.TempDir()
	j := openAndReplay(t, dir, 0, 0)
	writeGroups(t, j, 1, 5)
	for range 6 { // back to the first file, if it had been left
		rotate(t, j)
	}
	writeGroups(t, j, 6, 6)
	j.Close()
	openAndReplay(t, dir, 0, 6)
}

func TestJournalOfAnotherDatabaseIsRefused(t *testing.T) {
	dir := t.TempDir()
	j := openAndReplay(t, dir, 0, 0)
	writeGroups(t, j, 1, 5)
	j.Close()

	if _, err := journal.Open(dir, journal.ID{1}, true); !errors.Is(err, journal.ErrForeign) {
		t.Errorf("Open with another ID = %v, want ErrForeign", err)
	}

	j, err := journal.Open(dir, journalID, true)
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	if _, err := j.Write(j.Begin()); err == nil {
		t.Error("Write before Replay succeeded, want an error")
	}
	if _, err := replay(t, j, 7); !errors.Is(err, journal.ErrDamaged) {
		t.Errorf("Replay of a journal that is older than the database = %v, want ErrDamaged", err)
	}
}

// Missing files are created only if none of the files has been used.
func TestMissingFilesAreCreatedOnlyIfUnused(t *testing.T) {
	dir := t.TempDir()
	openAndReplay(t, dir, 0, 0).Close()
	for i := range 3 {
		os.Remove(journalFile(dir, i))
		if _, err := journal.Open(dir, journalID, false); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("Open without file %d = %v, want ErrNotExist", i, err)
		}
		openAndReplay(t, dir, 0, 0).Close()
	}

	j := openAndReplay(t, dir, 0, 0)
	writeGroups(t, j, 1, 2)
	rotate(t, j)
	writeGroups(t, j, 3, 4)
	j.Close()

	for i := range 3 {
		b, err := os.ReadFile(journalFile(dir, i))
		if err != nil {
			t.Fatal(err)
		}

		os.Remove(journalFile(dir, i))
		for range 2 {
			if _, err := journal.Open(dir, journalID, true); !errors.Is(err, journal.ErrDamaged) {
				t.Errorf("Open of a used journal without file %d = %v, want ErrDamaged", i, err)
			}
		}

		if err := os.WriteFile(journalFile(dir, i), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	openAndReplay(t, dir, 0, 4)
}

func TestViewIsReadOnly(t *testing.T) {
	dir := t.TempDir()
	if _, err := journal.View(dir, journalID); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("View without a journal = %v, want ErrNotExist", err)
	}

	j := openAndReplay(t, dir, 0, 0)
	writeGroups(t, j, 1, 9)
	j.Close()

	for i := range 3 {
		if err := os.Chmod(journalFile(dir, i), 0o400); err != nil {
			t.Fatal(err)
		}
	}

	j, err := journal.View(dir, journalID)
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	if last, err := replay(t, j, 3); last != 9 || err != nil {
		t.Errorf("Replay = %d, %v; want 9", last, err)
	}
	if _, err := j.Write(j.Begin()); err == nil {
		t.Error("Write to a view succeeded, want an error")
	}

	if err := j.Turn(); err == nil {
		t.Error("Turn of a view succeeded, want an error")
	}
}

func TestFramesKeepLargeNumbers(t *testing.T) {
	const checkpointed = 1<<32 - 2
	dir := t.TempDir()
	j := openAndReplay(t, dir, checkpointed, checkpointed)
	writeGroups(t, j, checkpointed+1, checkpointed+3)
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}

	openAndReplay(t, dir, checkpointed, checkpointed+3)
}
