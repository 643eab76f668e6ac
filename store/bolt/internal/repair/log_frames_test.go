package repair

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store/journal"
)

// FuzzFindFrames overwrites a part of a file that package journal has written. Exactly the unchanged frames are intact.
func FuzzFindFrames(f *testing.F) {
	const groups, payload = 3, "the entries of a commit group"
	dir, id := f.TempDir(), journal.ID([]byte("sixteen byte ID."))
	log, err := journal.Open(dir, id, true)
	if err == nil {
		_, err = log.Replay(0, nil)
	}
	for n := 0; n < groups && err == nil; n++ {
		_, err = log.Write(append(log.Begin(), payload...))
	}
	if err != nil {
		f.Fatal(err)
	}

	intact, err := os.ReadFile(filepath.Join(dir, journal.Files[0]))
	if err := errors.Join(err, log.Close()); err != nil {
		f.Fatal(err)
	}
	for _, at := range []uint{0, frameGroupAt, frameLengthAt, frameHeaderLen, logPageBytes - 1} {
		f.Add(logPageBytes+at, []byte{255})
	}

	f.Fuzz(func(t *testing.T, at uint, damage []byte) {
		file := bytes.Clone(intact[:(1+groups)*logPageBytes])
		copy(file[at%uint(len(file)):], damage)
		frames, err := findFrames(bytes.NewReader(file), int64(len(file)), id)
		if err != nil {
			t.Fatal(err)
		}

		for group := uint64(1); group <= groups; group++ {
			want := bytes.HasPrefix(file[group*logPageBytes:], intact[group*logPageBytes:][:frameHeaderLen+len(payload)])
			if got := slices.ContainsFunc(frames, func(f frame) bool { return f.isIntact && f.group == group }); got != want {
				t.Errorf("group %d is intact: %v, want %v", group, got, want)
			}
		}
	})
}
