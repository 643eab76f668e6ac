package endtoend

import (
	"hash/crc32"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// A killed server's directory is what a snapshot of a running one has: its newest records are only in the journal.
func TestRestoreTakesADirectory(t *testing.T) {
	t.Parallel()
	g := newGateway(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	old, restored := g.data, filepath.Join(t.TempDir(), "restored")
	refuses := func(from string, want int, cause string) {
		t.Helper()
		var said strings.Builder
		to := filepath.Join(t.TempDir(), "nothing")
		code := run(t.Context(), []string{"restore", from, to}, nil, io.Discard, &said)
		if _, err := os.Stat(to); code != want || !strings.Contains(said.String(), cause) || err == nil {
			t.Errorf("exit code %d, want %d with %q and no directory: %s", code, want, cause, &said)
		}
	}
	refuses(old, exitInUse, "in use")
	refuses(t.TempDir(), exitFailure, "cannot be read as a data directory")
	g.putSource("t", openapi.SourceSettings{Preset: "github"}) // its secret needs the key
	g.appendTexts("t", "a", "b")
	g.kill()
	token := g.token("--scope", "admin")

	before := checksumsIn(t, old)
	g.oncelog("restore", old, restored)
	if !maps.Equal(before, checksumsIn(t, old)) {
		t.Error("the old directory has changed")
	}
	for _, name := range []string{"access.json", "secret.key"} {
		if sum, found := checksumsIn(t, restored)[name]; !found || sum != before[name] {
			t.Errorf("%s was not copied", name)
		}
	}
	g.data = restored
	g.start()
	if p, err := g.as(token).Partition(t.Context(), "t", 0); err != nil || p.NextOffset != 2 {
		t.Errorf("the restored partition is %+v, %v", p, err)
	}
	g.stop()
	g.oncelog("restore", restored, filepath.Join(t.TempDir(), "of a stopped server"))

	if err := os.Remove(filepath.Join(old, "journal.0")); err != nil {
		t.Fatal(err)
	}
	refuses(old, exitFailure, "journal is missing")
}

func checksumsIn(t *testing.T, dir string) map[string]uint32 {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	sums := map[string]uint32{}
	for _, e := range entries {
		content, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		sums[e.Name()] = crc32.ChecksumIEEE(content)
	}
	return sums
}
