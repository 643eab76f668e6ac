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

// TestNoSpace: if the disk is full when a file has to grow, the group is refused and nothing changes.
// Smaller groups that still fit are accepted.
func TestNoSpace(t *testing.T) {
	for name, fault := range map[string]faultfs.Fault{
		"disk":  {Kind: faultfs.Write, From: 1 << 20, To: 1 << 40, Errno: syscall.ENOSPC},
		"quota": {Kind: faultfs.Write, From: 2 << 20, To: 1 << 40, Errno: syscall.EDQUOT},
	} {
		t.Run(name, func(t *testing.T) {
			disk := faultfs.New(t)
			j := open(t, disk.Dir, 0, 0)
			write(t, j, 1, 3)
			disk.Inject(fault)
			size := j.Size()
			if err := j.Claim(3 << 20); !errors.Is(err, journal.ErrNoSpace) {
				t.Errorf("claim: %v", err)
			}
			if _, err := j.Write(append(j.Begin(), make([]byte, 3<<20)...)); !errors.Is(err, journal.ErrNoSpace) {
				t.Errorf("write: %v", err)
			}

			if info, err := os.Stat(file(disk.Dir, 0)); err != nil || info.Size() != 1<<20 || j.Size() != size {
				t.Errorf("file 0 has %v bytes, the journal %d; %d before; %v", info.Size(), j.Size(), size, err)
			}
			write(t, j, 4, 4)
			turn(t, j)
			write(t, j, 5, 5)
			j.Close()
			j = open(t, disk.Dir, 0, 5) // a start needs no space
			disk.Inject()
			if err := j.Claim(3 << 20); err != nil {
				t.Error(err)
			}

			// Some file systems need free space even to overwrite a page. The missing part of the frame
			// may then be zeros, which are there already.
			disk.Inject(fault)
			for range 2 {
				if _, err := j.Write(append(j.Begin(), make([]byte, 3<<20)...)); !errors.Is(err, journal.ErrNoSpace) {
					t.Errorf("write in place: %v", err)
				}
			}

			j.Close()
			j = open(t, disk.Dir, 0, 5)
			write(t, j, 6, 6)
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
			j := open(t, disk.Dir, 0, 0)
			disk.Inject(
				faultfs.Fault{Kind: faultfs.Write, Times: 1, Short: 4096},
				faultfs.Fault{Kind: faultfs.Write, Errno: syscall.ENOSPC},
			)

			frame := append(j.Begin(), make([]byte, 8192)...)
			_, err := j.Write(append(frame, c.lastByte))
			if err == nil || errors.Is(err, journal.ErrNoSpace) != (c.replayed == 0) {
				t.Errorf("write: %v", err)
			}

			j.Close()
			if j, err = journal.View(disk.Dir, id); err != nil {
				t.Fatal(err)
			}
			defer j.Close()
			if last, err := j.Replay(0, func(uint64, []byte) error { return nil }); err != nil || last != c.replayed {
				t.Errorf("replayed %d groups, want %d: %v", last, c.replayed, err)
			}
		})
	}
}

// TestFailure: after a failed write or sync, the journal accepts no more writes until it is opened
// again. It then writes the last frame again.
func TestFailure(t *testing.T) {
	for _, kind := range []faultfs.Kind{faultfs.Write, faultfs.Sync} {
		disk := faultfs.New(t)
		j := open(t, disk.Dir, 0, 0)
		write(t, j, 1, 3)
		disk.Inject(faultfs.Fault{Kind: kind, Times: 1, Errno: syscall.EIO})
		for range 2 {
			if _, err := j.Write(append(j.Begin(), payload(4)...)); !errors.Is(err, syscall.EIO) {
				t.Errorf("%s failed: %v", kind, err)
			}
		}
		if err := j.Claim(1); !errors.Is(err, syscall.EIO) {
			t.Errorf("%s failed, then claim: %v", kind, err)
		}
		j.Close()

		last := uint64(3)
		if kind == faultfs.Sync {
			last = 4 // it is in memory, and may or may not be on disk
		}
		j, err := journal.Open(disk.Dir, id, true)
		if err != nil {
			t.Fatal(err)
		}
		disk.Inject(faultfs.Fault{Kind: faultfs.Sync, Errno: syscall.EIO})
		if got, err := replay(t, j, 0); got != last || !errors.Is(err, syscall.EIO) {
			t.Errorf("a disk that syncs nothing: last group %d, %v", got, err)
		}
		if _, err := j.Write(append(j.Begin(), payload(last+1)...)); !errors.Is(err, syscall.EIO) {
			t.Errorf("write: %v", err)
		}
		j.Close()
		disk.Inject()
		disk.Record()
		j = open(t, disk.Dir, 0, last)
		events := disk.Events()
		if len(events) != 2 || events[0].Kind != faultfs.Write || events[1].Kind != faultfs.Sync {
			t.Errorf("%d events, want the last frame to be written and synced", len(events))
		}
		write(t, j, last+1, last+1)
	}
}

// TestNoSpaceAtStart: if even overwriting a page needs free space and there is none, a start does not
// lose the last group.
func TestNoSpaceAtStart(t *testing.T) {
	disk := faultfs.New(t)
	j := open(t, disk.Dir, 0, 0)
	write(t, j, 1, 3)
	j.Close()
	j, err := journal.Open(disk.Dir, id, true)
	if err != nil {
		t.Fatal(err)
	}

	disk.Inject(faultfs.Fault{Kind: faultfs.Write, Times: 1, Errno: syscall.ENOSPC})
	if got, err := replay(t, j, 0); got != 3 || !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a start without room: last group %d, %v", got, err)
	}

	j.Close()
	disk.Inject()
	open(t, disk.Dir, 0, 3)
}

var powerSeed = flag.Uint64("power.seed", 0, "seed of TestPowerLoss; 0: one of the time")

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
			run.examine(t, &disk, i, r)
			images++
		}

		disk.Apply(e)
		if t.Failed() {
			t.Fatalf("power failed before event %d of %d, %s %s", i, len(run.events), e.Kind, e.Path)
		}
	}
	t.Logf("%d images", images)
}

// powerRun is a recorded run. Positions are numbers of events.
type powerRun struct {
	events  []faultfs.Event
	opened  int      // position when the first Open had returned
	begun   []int    // by group: position when it was about to be written
	written []int    // by group: position when it had been
	commits []commit // of the database
}

type commit struct {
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
	j := open(t, disk.Dir, 0, 0)
	run.opened = disk.Position()

	last, checkpoint, begun := uint64(0), uint64(0), false
	commitIt := func() { // even if it contains nothing new
		if begun {
			run.commits = append(run.commits, commit{disk.Position(), checkpoint})
			begun = false
		}
	}

	for range 120 {
		switch r.IntN(12) {
		case 0, 1:
			commitIt()
			turn(t, j)
			checkpoint, begun = last, true
		case 2:
			commitIt()
		case 3:
			j.Close()
			now, _ := run.committed(disk.Position())
			begun = false
			j = open(t, disk.Dir, now, last)
		default:
			last++
			run.begun = append(run.begun, disk.Position())
			write(t, j, last, last)
			run.written = append(run.written, disk.Position())
		}
	}

	run.events = disk.Events()
	return run
}

// examine expects the image of a position to be a valid journal.
func (run *powerRun) examine(t *testing.T, disk *faultfs.Disk, at int, r *rand.Rand) {
	t.Helper()
	dir := t.TempDir()
	defer os.RemoveAll(dir) // there are many
	if err := disk.Cut(dir, r); err != nil {
		t.Fatal(err)
	}

	now, before := run.committed(at)
	after := []uint64{now, before}[r.IntN(2)]
	j, err := journal.Open(dir, id, at < run.opened)
	if err != nil {
		t.Error(err)
		return
	}
	defer j.Close()

	last, err := replay(t, j, after)
	if err != nil {
		t.Errorf("after %d: %v", after, err)
		return
	}
	if int(last)+1 < len(run.written) && run.written[last+1] <= at || last > 0 && run.begun[last] > at {
		t.Errorf("after %d: last group %d", after, last)
	}

	write(t, j, last+1, last+2)
	j.Close()
	open(t, dir, after, last+2).Close()
}
