package journal_test

import (
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store/journal"
	"github.com/oncelog/oncelog/store/storetest/faultfs"
)

// serveFaults serves a disk with faults if the process was started for that.
func serveFaults() { faultfs.Serve() }

// If the disk is full when a file has to grow, the group is refused and nothing changes. Smaller groups that still fit
// are accepted.
func TestNoSpace(t *testing.T) {
	for name, fault := range map[string]faultfs.Fault{
		"disk":  {Kind: faultfs.Write, From: 1 << 20, To: 1 << 40, Errno: syscall.ENOSPC},
		"quota": {Kind: faultfs.Write, From: 2 << 20, To: 1 << 40, Errno: syscall.EDQUOT},
	} {
		t.Run(name, func(t *testing.T) {
			disk := faultfs.New(t)
			j := openAndReplay(t, disk.Dir, 0, 0)
			writeGroups(t, j, 1, 3)

			disk.Inject(fault)
			size := j.Size()
			if err := j.Claim(3 << 20); !errors.Is(err, journal.ErrNoSpace) {
				t.Errorf("Claim = %v, want ErrNoSpace", err)
			}
			if _, err := j.Write(append(j.Begin(), make([]byte, 3<<20)...)); !errors.Is(err, journal.ErrNoSpace) {
				t.Errorf("Write = %v, want ErrNoSpace", err)
			}

			if info, err := os.Stat(journalFile(disk.Dir, 0)); err != nil || info.Size() != 1<<20 {
				t.Errorf("file 0 has %v bytes, %v; want 1 MiB", info.Size(), err)
			}
			if j.Size() != size {
				t.Errorf("the journal has %d bytes, want %d as before", j.Size(), size)
			}

			writeGroups(t, j, 4, 4)
			rotate(t, j)
			writeGroups(t, j, 5, 5)
			j.Close()

			j = openAndReplay(t, disk.Dir, 0, 5) // recovery needs no space
			disk.Inject()
			if err := j.Claim(3 << 20); err != nil {
				t.Error(err)
			}

			// Some file systems need free space even to overwrite a page. The missing part of the frame
			// may then be zeros, which are there already.
			disk.Inject(fault)
			for range 2 {
				if _, err := j.Write(append(j.Begin(), make([]byte, 3<<20)...)); !errors.Is(err, journal.ErrNoSpace) {
					t.Errorf("Write in place = %v, want ErrNoSpace", err)
				}
			}

			j.Close()
			j = openAndReplay(t, disk.Dir, 0, 5)
			writeGroups(t, j, 6, 6)
		})
	}
}

// TestNoSpaceWithoutInvalidation fills the disk during a write, so that the frame cannot be zeroed either. Write
// must return ErrNoSpace, which promises that nothing was stored, exactly if recovery does not find the frame.
func TestNoSpaceWithoutInvalidation(t *testing.T) {
	for name, c := range map[string]struct {
		lastByte byte
		replayed uint64
	}{
		"data is missing":        {lastByte: 1, replayed: 0},
		"only zeros are missing": {lastByte: 0, replayed: 1},
	} {
		t.Run(name, func(t *testing.T) {
			disk := faultfs.New(t)
			j := openAndReplay(t, disk.Dir, 0, 0)
			disk.Inject(
				faultfs.Fault{Kind: faultfs.Write, Times: 1, Short: 4096},
				faultfs.Fault{Kind: faultfs.Write, Errno: syscall.ENOSPC},
			)

			frame := append(j.Begin(), make([]byte, 8192)...)
			_, err := j.Write(append(frame, c.lastByte))
			if err == nil || errors.Is(err, journal.ErrNoSpace) != (c.replayed == 0) {
				t.Errorf("Write = %v, want an error, and ErrNoSpace exactly if recovery finds no frame", err)
			}

			j.Close()
			if j, err = journal.View(disk.Dir, journalID); err != nil {
				t.Fatal(err)
			}
			defer j.Close()
			if last, err := j.Replay(0, func(uint64, []byte) error { return nil }); err != nil || last != c.replayed {
				t.Errorf("replayed %d groups, want %d: %v", last, c.replayed, err)
			}
		})
	}
}

// After a failed write or sync, the journal accepts no more writes until it is reopened. It then rewrites the last
// frame.
func TestWritesStopAfterIOError(t *testing.T) {
	for _, kind := range []faultfs.Kind{faultfs.Write, faultfs.Sync} {
		disk := faultfs.New(t)
		j := openAndReplay(t, disk.Dir, 0, 0)
		writeGroups(t, j, 1, 3)

		disk.Inject(faultfs.Fault{Kind: kind, Times: 1, Errno: syscall.EIO})
		for range 2 {
			if _, err := j.Write(append(j.Begin(), payload(4)...)); !errors.Is(err, syscall.EIO) {
				t.Errorf("after a failed %s, Write = %v, want EIO", kind, err)
			}
		}
		if err := j.Claim(1); !errors.Is(err, syscall.EIO) {
			t.Errorf("after a failed %s, Claim = %v, want EIO", kind, err)
		}
		j.Close()

		last := uint64(3)
		if kind == faultfs.Sync {
			last = 4 // it is in memory, and may or may not be on disk
		}
		j, err := journal.Open(disk.Dir, journalID, true)
		if err != nil {
			t.Fatal(err)
		}
		disk.Inject(faultfs.Fault{Kind: faultfs.Sync, Errno: syscall.EIO})
		if got, err := replay(t, j, 0); got != last || !errors.Is(err, syscall.EIO) {
			t.Errorf("Replay while syncs fail = %d, %v; want %d, EIO", got, err, last)
		}
		if _, err := j.Write(append(j.Begin(), payload(last+1)...)); !errors.Is(err, syscall.EIO) {
			t.Errorf("Write after a failed replay = %v, want EIO", err)
		}
		j.Close()

		disk.Inject()
		disk.Record()
		j = openAndReplay(t, disk.Dir, 0, last)
		events := disk.Events()
		if len(events) != 2 || events[0].Kind != faultfs.Write || events[1].Kind != faultfs.Sync {
			t.Errorf("got %d events, want a write and a sync of the last frame", len(events))
		}
		writeGroups(t, j, last+1, last+1)
	}
}

// Recovery does not lose the last group if even overwriting a page needs free space, and there is none.
func TestNoSpaceAtStart(t *testing.T) {
	disk := faultfs.New(t)
	j := openAndReplay(t, disk.Dir, 0, 0)
	writeGroups(t, j, 1, 3)
	j.Close()

	j, err := journal.Open(disk.Dir, journalID, true)
	if err != nil {
		t.Fatal(err)
	}

	disk.Inject(faultfs.Fault{Kind: faultfs.Write, Times: 1, Errno: syscall.ENOSPC})
	if got, err := replay(t, j, 0); got != 3 || !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("Replay on a full disk = %d, %v; want 3, ENOSPC", got, err)
	}

	j.Close()
	disk.Inject()
	openAndReplay(t, disk.Dir, 0, 3)
}

var powerSeed = flag.Uint64("power.seed", 0, "seed of TestPowerLoss; 0 takes it from the clock")

// TestPowerLoss records a run with checkpoints and restarts. Before each sync and after each group, it
// builds files that a power loss could leave: everything synced, and some sectors of later writes. Each
// must have all groups written by then, starting from the last checkpoint and from the one before, and
// accept more.
func TestPowerLoss(t *testing.T) {
	seed := *powerSeed
	if seed == 0 {
		seed = uint64(time.Now().UnixNano())
	}

	t.Logf("-power.seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	run := recordRun(t, r)

	var disk faultfs.Disk
	images := 0
	for i, e := range run.events {
		variants := 0
		switch {
		case e.Kind == faultfs.Sync:
			variants = 2
		case i == run.opened || slices.Contains(run.written, i):
			variants = 1
		}

		for range variants {
			run.checkImage(t, &disk, i, r)
			images++
		}

		disk.Apply(e)
		if t.Failed() {
			t.Fatalf("power failed before event %d of %d, %s %s", i, len(run.events), e.Kind, e.Path)
		}
	}
	t.Logf("%d images", images)
}

// powerRun is a recorded run. A position is an index into events.
type powerRun struct {
	events  []faultfs.Event
	opened  int                // position when the first Open had returned
	begun   []int              // by group: position when it was about to be written
	written []int              // by group: position when its write had returned
	commits []checkpointCommit // of the database
}

// checkpointCommit says that the database had all groups up to group at position at.
type checkpointCommit struct {
	at    int
	group uint64
}

// committed returns the last group in the database at a position, and the one before the last
// checkpoint.
func (run *powerRun) committed(at int) (now, before uint64) {
	for _, c := range run.commits {
		if c.at <= at {
			now, before = c.group, now
		}
	}
	return now, before
}

func recordRun(t *testing.T, r *rand.Rand) *powerRun {
	t.Helper()
	disk := faultfs.New(t)
	disk.Record()
	run := &powerRun{begun: []int{0}, written: []int{0}}
	j := openAndReplay(t, disk.Dir, 0, 0)
	run.opened = disk.Position()

	last, checkpoint, begun := uint64(0), uint64(0), false
	commitCheckpoint := func() { // even if it contains nothing new
		if begun {
			run.commits = append(run.commits, checkpointCommit{disk.Position(), checkpoint})
			begun = false
		}
	}

	for range 120 {
		switch r.IntN(12) {
		case 0, 1:
			commitCheckpoint()
			rotate(t, j)
			checkpoint, begun = last, true
		case 2:
			commitCheckpoint()
		case 3:
			j.Close()
			now, _ := run.committed(disk.Position())
			begun = false
			j = openAndReplay(t, disk.Dir, now, last)
		default:
			last++
			run.begun = append(run.begun, disk.Position())
			writeGroups(t, j, last, last)
			run.written = append(run.written, disk.Position())
		}
	}

	run.events = disk.Events()
	return run
}

// checkImage checks that the files that a power loss at a position could leave are a valid journal.
func (run *powerRun) checkImage(t *testing.T, disk *faultfs.Disk, at int, r *rand.Rand) {
	t.Helper()
	dir := t.TempDir()
	defer os.RemoveAll(dir) // there are many
	if err := disk.Cut(dir, r); err != nil {
		t.Fatal(err)
	}

	now, before := run.committed(at)
	after := []uint64{now, before}[r.IntN(2)]
	j, err := journal.Open(dir, journalID, at < run.opened)
	if err != nil {
		t.Error(err)
		return
	}
	defer j.Close()

	last, err := replay(t, j, after)
	if err != nil {
		t.Errorf("Replay after group %d = %v, want no error", after, err)
		return
	}
	lostGroup := int(last)+1 < len(run.written) && run.written[last+1] <= at
	if lostGroup || last > 0 && run.begun[last] > at {
		t.Errorf("Replay after group %d ended at group %d, want every written group and none that was not begun",
			after, last)
	}

	writeGroups(t, j, last+1, last+2)
	j.Close()
	openAndReplay(t, dir, after, last+2).Close()
}
