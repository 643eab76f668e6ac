package journal_test

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/oncelog/oncelog/store/journal"
	"github.com/oncelog/oncelog/store/storetest"
)

const pageSize = 4096

var journalID = journal.ID([]byte("0123456789abcdef"))

// payloads caches the results of payload.
var payloads sync.Map

// payload returns the payload of a group. Its size and contents depend on the number.
func payload(group uint64) []byte {
	if b, ok := payloads.Load(group); ok {
		return b.([]byte)
	}

	r := rand.New(rand.NewPCG(group, 0))
	size := r.IntN(3000)
	switch r.IntN(10) {
	case 0:
		size = pageSize - 32 // a frame of exactly one page
	case 1, 2:
		size = r.IntN(100_000)
	}

	b := make([]byte, size)
	for i := range b {
		b[i] = byte(r.Uint32())
	}

	payloads.Store(group, b)
	return b
}

// replay replays a journal, checks each group, and returns the last one.
func replay(tb testing.TB, j *journal.Journal, after uint64) (uint64, error) {
	tb.Helper()
	next := after + 1
	last, err := j.Replay(after, func(group uint64, got []byte) error {
		if group != next {
			tb.Errorf("replayed group %d, want %d", group, next)
		}
		if !bytes.Equal(got, payload(group)) {
			tb.Errorf("group %d was replayed with a payload that was not written", group)
		}
		next++
		return nil
	})
	if last != next-1 {
		tb.Errorf("Replay returned the last group %d, want %d", last, next-1)
	}

	return last, err
}

// openAndReplay opens a journal, replays the groups after the given one, and expects them to end with last.
func openAndReplay(tb testing.TB, dir string, after, last uint64) *journal.Journal {
	tb.Helper()
	j, err := journal.Open(dir, journalID, true)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { j.Close() })
	if got, err := replay(tb, j, after); err != nil || got != last {
		tb.Fatalf("replay after %d: last group %d, %v; want %d", after, got, err, last)
	}
	return j
}

// writeGroups writes the groups in the range [from, to].
func writeGroups(tb testing.TB, j *journal.Journal, from, to uint64) {
	tb.Helper()
	for want := from; want <= to; want++ {
		if got, err := j.Write(append(j.Begin(), payload(want)...)); err != nil || got != want {
			tb.Fatalf("wrote group %d, %v; want %d", got, err, want)
		}
	}
}

func rotate(tb testing.TB, j *journal.Journal) {
	tb.Helper()
	if err := j.Turn(); err != nil {
		tb.Fatal(err)
	}
}

func journalFile(dir string, i int) string { return filepath.Join(dir, "journal."+strconv.Itoa(i)) }

// editFile reads a file, lets fn change its bytes, and writes it back.
func editFile(tb testing.TB, name string, fn func(b []byte)) {
	tb.Helper()
	b, err := os.ReadFile(name)
	if err == nil {
		fn(b)
		err = os.WriteFile(name, b, 0o600)
	}
	if err != nil {
		tb.Fatal(err)
	}
}

// frameOffsets returns the offsets of the frames of consecutive groups.
func frameOffsets(groups uint64) []int {
	at := []int{0: 0, 1: pageSize}
	for g := uint64(1); g <= groups; g++ {
		at = append(at, at[g]+(32+len(payload(g))+pageSize-1)/pageSize*pageSize)
	}
	return at
}

func TestMain(m *testing.M) {
	serveFaults()
	storetest.InMemory()
	os.Exit(m.Run())
}
