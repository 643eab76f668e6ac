package journal_test

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/oncelog/oncelog/store/journal"
)

const page = 4096

var id = journal.ID([]byte("0123456789abcdef"))

var payloads sync.Map

func TestReplay(t *testing.T) {
	dir := t.TempDir()
	if _, err := journal.Open(dir, id, false); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no journal: %v", err)
	}
	j := open(t, dir, 0, 0)
	write(t, j, 1, 50)
	size := j.Size()
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	for after := uint64(0); after <= 50; after += 10 {
		open(t, dir, after, 50).Close()
	}
	j = open(t, dir, 30, 50)
	if j.Size() != size {
		t.Errorf("%d bytes, %d before", j.Size(), size)
	}
	write(t, j, 51, 60)
	j.Close()
	open(t, dir, 0, 60)

	// A new journal beside a database that has been in use, as after a restore.
	dir = t.TempDir()
	j = open(t, dir, 100, 100)
	write(t, j, 101, 102)
	j.Close()
	open(t, dir, 100, 102)
}

// TestBuffer: a payload is written correctly whether it fits into Begin's buffer or outgrows it. It is not
// copied again.
func TestBuffer(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir, 0, 0)
	var want [][]byte
	for i, n := range []int{0, 1, 5000, 4064, 4065, 300_000, 10, 299_000} {
		b := bytes.Repeat([]byte{byte(i + 1)}, n)
		want = append(want, b)
		if _, err := j.Write(append(j.Begin(), b...)); err != nil {
			t.Fatal(err)
		}
	}

	b := bytes.Repeat([]byte{1}, 200_000)
	if n := testing.AllocsPerRun(5, func() {
		want = append(want, b)
		_, _ = j.Write(append(j.Begin(), b...))
	}); n > 1 { // the test's own append
		t.Errorf("%v allocations a write", n)
	}

	j.Close()
	j, err := journal.Open(dir, id, true)
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()

	last, err := j.Replay(0, func(group uint64, got []byte) error {
		if !bytes.Equal(got, want[group-1]) {
			t.Errorf("group %d: %d bytes, want %d", group, len(got), len(want[group-1]))
		}
		return nil
	})
	if err != nil || last != uint64(len(want)) {
		t.Errorf("last group %d, %v; want %d", last, err, len(want))
	}
}

// TestTorn cuts off and tears the last frame. The journal must end before it, or have all of it, and
// continue from there. There may be an older frame below it.
func TestTorn(t *testing.T) {
	const sector = 512
	for last := uint64(20); last < 24; last++ {
		dir := t.TempDir()
		j := open(t, dir, 0, 0)
		write(t, j, 1, 10)
		turn(t, j)
		write(t, j, 11, 12)
		turn(t, j)
		write(t, j, 13, 14)
		turn(t, j) // back to the first file
		write(t, j, 15, last-1)
		before, err := os.ReadFile(file(dir, 0))
		if err != nil {
			t.Fatal(err)
		}

		write(t, j, last, last)
		j.Close()
		after, err := os.ReadFile(file(dir, 0))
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
				if n < 15 && i < n*len(changed)/15 || n >= 15 && rand.IntN(8) > 0 {
					copy(torn[at:], after[at:at+sector])
				}
			}

			want := last - 1
			if bytes.Equal(torn, after) {
				want = last
			}
			if err := os.WriteFile(file(dir, 0), torn, 0o600); err != nil {
				t.Fatal(err)
			}

			j := open(t, dir, 12, want)
			write(t, j, want+1, last+2)
			j.Close()
			open(t, dir, 12, last+2).Close()
		}
	}
}

// TestDamage damages each frame in turn. The last one counts as torn, any other as damaged, even if all
// later frames are in the next file.
func TestDamage(t *testing.T) {
	const groups, inFirst = 7, 5
	at := offsets(inFirst)
	for bad := uint64(1); bad <= inFirst; bad++ {
		for _, turned := range []bool{false, true} {
			for _, part := range []int{0, 17, 25, 29, 32, 32 + len(payload(bad)) - 1} {
				dir := t.TempDir()
				j := open(t, dir, 0, 0)
				write(t, j, 1, inFirst)
				if turned {
					turn(t, j)
					write(t, j, inFirst+1, groups)
				}

				j.Close()
				change(t, file(dir, 0), func(b []byte) { b[at[bad]+part] ^= 0x10 })
				if bad == inFirst && !turned {
					open(t, dir, 0, bad-1).Close()
					open(t, dir, bad, bad) // the database has it
					continue
				}

				last := uint64(inFirst)
				if turned {
					last = groups
				}

				open(t, dir, bad, last).Close() // the database has it
				j, err := journal.Open(dir, id, true)
				if err != nil {
					t.Fatal(err)
				}
				if last, err := replay(t, j, 0); !errors.Is(err, journal.ErrDamaged) || last != bad-1 {
					t.Errorf("group %d damaged: last group %d, %v", bad, last, err)
				}
				if _, err := j.Write(append(j.Begin(), payload(bad)...)); !errors.Is(err, journal.ErrDamaged) {
					t.Errorf("write: %v", err)
				}
				j.Close()
			}
		}
	}
}

// TestTurns runs many checkpoints and restarts. The journal must always be able to continue from either
// of the last two checkpoints, and its files must stop growing.
func TestTurns(t *testing.T) {
	dir := t.TempDir()
	r := rand.New(rand.NewPCG(1, 2))
	j := open(t, dir, 0, 0)

	last, begun, committed := uint64(0), uint64(0), [2]uint64{}
	size := int64(0)
	for i := range 1000 {
		switch r.IntN(9) {
		case 0, 1: // a checkpoint begins, the one before having been committed
			if begun > committed[1] {
				committed = [2]uint64{committed[1], begun}
			}
			turn(t, j)
			begun = last
		case 2, 3: // a restart
			if r.IntN(3) == 0 { // after the checkpoint was committed
				committed = [2]uint64{committed[1], begun}
			}
			j.Close()
			open(t, dir, committed[0], last).Close()
			j = open(t, dir, committed[1], last)
			begun = committed[1]
		default:
			write(t, j, last+1, last+1)
			last++
		}
		if i == 500 {
			size = j.Size()
		}
	}
	if j.Size() > size+2<<20 {
		t.Errorf("%d bytes in the middle, %d at the end", size, j.Size())
	}
}

// TestIdleTurns: checkpoints without new groups do not free the newest frames. A torn write over them
// would look like a journal from another time.
func TestIdleTurns(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir, 0, 0)
	write(t, j, 1, 5)
	for range 6 { // back to the first file, if it had been left
		turn(t, j)
	}
	write(t, j, 6, 6)
	j.Close()
	open(t, dir, 0, 6)
}

func TestForeign(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir, 0, 0)
	write(t, j, 1, 5)
	j.Close()
	if _, err := journal.Open(dir, journal.ID{1}, true); !errors.Is(err, journal.ErrForeign) {
		t.Errorf("another ID: %v", err)
	}

	j, err := journal.Open(dir, id, true)
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	if _, err := j.Write(j.Begin()); err == nil {
		t.Error("a journal that was not replayed took a write")
	}
	if _, err := replay(t, j, 7); !errors.Is(err, journal.ErrDamaged) {
		t.Errorf("a journal older than the database: %v", err)
	}
}

// TestMissing: missing files are created only if none of them has been used.
func TestMissing(t *testing.T) {
	dir := t.TempDir()
	open(t, dir, 0, 0).Close()
	for i := range 3 {
		os.Remove(file(dir, i))
		if _, err := journal.Open(dir, id, false); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("without file %d: %v", i, err)
		}
		open(t, dir, 0, 0).Close()
	}

	j := open(t, dir, 0, 0)
	write(t, j, 1, 2)
	turn(t, j)
	write(t, j, 3, 4)
	j.Close()

	for i := range 3 {
		b, err := os.ReadFile(file(dir, i))
		if err != nil {
			t.Fatal(err)
		}

		os.Remove(file(dir, i))
		for range 2 {
			if _, err := journal.Open(dir, id, true); !errors.Is(err, journal.ErrDamaged) {
				t.Errorf("file %d is missing: %v", i, err)
			}
		}

		if err := os.WriteFile(file(dir, i), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	open(t, dir, 0, 4)
}

func TestView(t *testing.T) {
	dir := t.TempDir()
	if _, err := journal.View(dir, id); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no journal: %v", err)
	}

	j := open(t, dir, 0, 0)
	write(t, j, 1, 9)
	j.Close()

	for i := range 3 {
		if err := os.Chmod(file(dir, i), 0o400); err != nil {
			t.Fatal(err)
		}
	}

	j, err := journal.View(dir, id)
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	if last, err := replay(t, j, 3); last != 9 || err != nil {
		t.Errorf("last group %d, %v", last, err)
	}
	if _, err := j.Write(j.Begin()); err == nil {
		t.Error("wrote")
	}

	if err := j.Turn(); err == nil {
		t.Error("turned")
	}
}

func TestFramesKeepLargeNumbers(t *testing.T) {
	const checkpointed = 1<<32 - 2
	dir := t.TempDir()
	j := open(t, dir, checkpointed, checkpointed)
	write(t, j, checkpointed+1, checkpointed+3)
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}

	open(t, dir, checkpointed, checkpointed+3)
}
