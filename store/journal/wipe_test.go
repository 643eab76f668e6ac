package journal_test

import (
	"bytes"
	"os"
	"testing"
)

// TestWipe: three checkpoints, each after a group, leave nothing of the groups before. After each of them, the journal
// can still continue from the last checkpoint but one. Checkpoints without a group wipe nothing that is needed.
func TestWipe(t *testing.T) {
	for _, idle := range []int{0, 1, 4} {
		dir := t.TempDir()
		j := open(t, dir, 0, 0)
		last := uint64(0)
		for range 4 {
			write(t, j, last+1, last+10)
			last += 10
			turn(t, j)
		}

		size, old, covered := j.Size(), last, last
		j.StartWiping()
		for i := range idle + 3 {
			if !j.Wiping() {
				break
			}
			if i >= idle {
				last++
				write(t, j, last, last)
			}

			turn(t, j)
			if err := j.Wiper()(); err != nil {
				t.Fatal(err)
			}

			open(t, dir, covered, last).Close()
			covered = last
		}
		if j.Wiping() || j.Size() != size {
			t.Errorf("after %d idle checkpoints: still wiping %v, size %d of %d", idle, j.Wiping(), j.Size(), size)
		}

		for i := range 3 {
			content, err := os.ReadFile(file(dir, i))
			for group := uint64(1); group <= old; group++ {
				if p := payload(group); err != nil || len(p) > 32 && bytes.Contains(content, p[len(p)-32:]) {
					t.Errorf("after %d idle checkpoints, file %d has group %d: %v", idle, i, group, err)
				}
			}
		}
	}
}
