package journal_test

import (
	"os"
	"testing"

	"github.com/oncelog/oncelog/store/journal"
)

func TestSeemsCutOff(t *testing.T) {
	t.Parallel()
	const mib, framePages = 1 << 20, 5 // 51 such frames fill a file
	endOfFrame := func(n int64) int64 { return (1 + n*framePages) * pageSize }

	for name, c := range map[string]struct {
		frames int
		length int64
		want   bool
	}{
		"empty":                       {0, mib, false},
		"intact":                      {3, mib, false},
		"full":                        {51, mib, false},
		"killed while growing":        {50, mib + 3*pageSize, false},
		"only unused space is lost":   {3, endOfFrame(4), false},
		"between frames":              {3, endOfFrame(2), true},
		"in a frame's first page":     {3, endOfFrame(2) + 100, true},
		"in a frame's later page":     {3, endOfFrame(2) + 2*pageSize, true},
		"shortly after the first MiB": {52, mib + 100, true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			written := openAndReplay(t, dir, 0, 0)
			for range c.frames {
				if _, err := written.Write(append(written.Begin(), make([]byte, framePages*pageSize-100)...)); err != nil {
					t.Fatal(err)
				}
			}
			if err := os.Truncate(journalFile(dir, 0), c.length); err != nil {
				t.Fatal(err)
			}

			j, err := journal.View(dir, journalID)
			if err != nil {
				t.Fatal(err)
			}
			defer j.Close()

			_, err = j.Replay(0, func(uint64, []byte) error { return nil })
			if got := j.SeemsCutOff(); err != nil || got != c.want {
				t.Errorf("Replay = %v, and SeemsCutOff = %t; want no error, and %t", err, got, c.want)
			}
		})
	}
}
