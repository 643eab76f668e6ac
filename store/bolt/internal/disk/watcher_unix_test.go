//go:build unix

package disk

import (
	"io/fs"
	"log/slog"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/testenv"
)

func runShell(t *testing.T, dir, script string) {
	t.Helper()
	testenv.NeedPrograms(t, "sh")
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func TestWatcherTellsDeletedFilesFromMovedOnes(t *testing.T) {
	const (
		linkedDir  = "mv data real; ln -s real data"
		linkedFile = "mv data/oncelog.db .; ln -s ../oncelog.db data/"
		hardLinks  = "mkdir copy; ln data/* copy/"
	)

	for _, c := range []struct {
		before, change     string
		want               Deletion
		warns, needsCounts bool
	}{
		{change: "true"},
		{change: "chmod 400 data/*; touch data/*; cp -R data copy"},
		{change: hardLinks},
		{before: hardLinks, change: "rm -r copy"},
		{before: hardLinks, change: "rm -r data; mv copy data"},
		{before: hardLinks, change: "rm -r data", warns: true, needsCounts: true},
		{change: "mv data moved", warns: true},
		{change: "mv data moved; cp -R moved data", warns: true},
		{change: linkedDir},
		{before: linkedDir, change: "true"},
		{before: linkedDir, change: "rm data", warns: true},
		{before: linkedFile, change: "true"},

		{change: "rm -r data", want: DatabaseDeleted},
		{change: "rm data/oncelog.db", want: DatabaseDeleted},
		{change: "rm -r data; touch data", want: DatabaseDeleted},
		{change: "cp -R data copy; rm -r data; mv copy data", want: DatabaseDeleted},
		{change: "cp data/oncelog.db .; mv oncelog.db data/", want: DatabaseDeleted},
		{change: "mv data/oncelog.db .; rm -r data", want: DatabaseDeleted},
		{change: "mv data moved; rm -r moved", want: DatabaseDeleted},
		{before: linkedDir, change: "rm -r real", want: DatabaseDeleted},
		{before: linkedFile, change: "rm oncelog.db", want: DatabaseDeleted, needsCounts: true},
		{change: "rm data/journal.*", want: JournalDeleted},
		{change: "rm data/journal.2", want: JournalDeleted},
	} {
		fileSystems := map[string]func(fs.FileInfo) uint64{"with link counts": linkCount}
		if !c.needsCounts {
			fileSystems["without link counts"] = func(fs.FileInfo) uint64 { return 0 }
		}

		for name, count := range fileSystems {
			root := t.TempDir()
			runShell(t, root, "mkdir data; (cd data; touch oncelog.db journal.0 journal.1 journal.2); "+c.before)
			var log strings.Builder
			w := Watcher{health: NewHealth(slog.New(slog.NewTextHandler(&log, nil))), linkCount: count}
			if err := w.openFiles(filepath.Join(root, "data")); err != nil {
				t.Fatal(err)
			}

			runShell(t, root, c.change)
			w.Check()
			got := w.Check()

			wantLines := 0
			if c.warns || c.want != NothingDeleted {
				wantLines = 1
			}
			if got != c.want || strings.Count(log.String(), "\n") != wantLines {
				t.Errorf("%s, %q after %q: got the deletion %d and the log %q, want %d and %d lines",
					name, c.change, c.before, got, &log, c.want, wantLines)
			}
			if err := w.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}
