package journal_test

import (
	"bytes"
	"os"
	"testing"
)

// Three checkpoints, each after a group, leave nothing of the earlier groups. After each of them, the journal
// can still continue from the last checkpoint but one. Checkpoints without a group wipe nothing that is needed.
func TestWipe(t *testing.T) {
	for _, idle := range []int{0, 1, 4} {
		dir := t.TempDir()
		j := openAndReplay(t, dir, 0, 0)
		last := uint64(0)
		for range 4 {
			writeGroups(t, j, last+1, last+10)
			last += 10
			rotate(t, j)
		}

		size, old, covered := j.Size(), last, last
		j.StartWiping()
		for i := range idle + 3 {
			if !j.Wiping() {
				break
			}
			if i >= idle {
				last++
				writeGroups(t, j, last, last)
			}

			rotate(t, j)
			if err := j.Wiper()(); err != nil {
				t.Fatal(err)
			}

			openAndReplay(t, dir, covered, last).Close()
			covered = last
		}
		if j.Wiping() || j.Size() != size {
			t.Errorf("after %d idle checkpoints: Wiping = %v, Size = %d; want false, %d",
				idle, j.Wiping(), j.Size(), size)
		}

		for i := range 3 {
			content, err := os.ReadFile(journalFile(dir, i))
			for group := uint64(1); group <= old; group++ {
				if p := payload(group); err != nil || len(p) > 32 && bytes.Contains(content, p[len(p)-32:]) {
					t.Errorf("after %d idle checkpoints, file %d still has group %d (read error: %v)",
						idle, i, group, err)
				}
			}
		}
	}
}

// A file is wiped one MiB at a time, and no page between two of those steps may be left out.
func TestWipeCoversEveryPageOfALargeFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	j := openAndReplay(t, dir, 0, 0)
	write := func(payload []byte) {
		t.Helper()
		if _, err := j.Write(append(j.Begin(), payload...)); err != nil {
			t.Fatal(err)
		}
	}

	secret := []byte("erase me")
	write(bytes.Repeat(secret, (3<<20+pageSize)/len(secret)))
	j.StartWiping()
	for range 4 {
		write([]byte("later"))
		rotate(t, j)
		if err := j.Wiper()(); err != nil {
			t.Fatal(err)
		}
	}

	for i := range 3 {
		content, err := os.ReadFile(journalFile(dir, i))
		if at := bytes.Index(content, secret); err != nil || at >= 0 {
			t.Errorf("file %d has the erased data at byte %d (read error: %v), want it nowhere", i, at, err)
		}
	}
}
