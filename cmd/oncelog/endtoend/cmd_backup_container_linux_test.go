package endtoend

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestBackupToAReadOnlyFolderSuggestsStandardOutput(t *testing.T) {
	t.Parallel()
	g, folder := newServerProcess(t), smallDisk(t)
	must(t, syscall.Mount("", folder, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))

	wantExit(t, exitFailure, "oncelog backup - > FILE", "backup", filepath.Join(folder, "monday.db"), "--url", g.url)
}

func TestRestoreAsksForTokensUnlessTheirFileIsElsewhere(t *testing.T) {
	t.Parallel()
	g := newServerWithAuth(t)
	backup := writeTempFile(t, g.oncelog("backup", "-"))
	tokens, oldTokens := writeTempFile(t, "{}"), filepath.Join(g.data, "access.json")

	for accessFile, wantReminder := range map[string]bool{
		tokens: false, oldTokens: true, tokens + ".missing": true, t.TempDir(): true, "": true,
	} {
		env := []string{"ONCELOG_ACCESS_FILE=" + accessFile}
		said := wantExitWithEnv(t, env, exitOK, "restored to", "restore", backup, t.TempDir())
		namesMissingFile := strings.Contains(said, tokens+".missing, which does not exist")
		if (namesMissingFile || strings.Contains(said, "copy its access.json")) != wantReminder {
			t.Errorf("with %s, restore said %q, want a reminder of the tokens: %t", env, said, wantReminder)
		}
	}
}

// A server with ONCELOG_ACCESS_FILE keeps no tokens in its bucket, even if the file has the usual name and place.
func TestRestoreFromABucketAsksForTokensThatItLacks(t *testing.T) {
	t.Parallel()
	s3 := newStoreInMockS3(t)
	old := t.TempDir()
	for _, name := range []string{"oncelog.db", "access.json"} {
		must(t, os.WriteFile(filepath.Join(old, name), nil, 0o600))
	}

	for accessFile, wantReminder := range map[string]bool{filepath.Join(old, "access.json"): true, "": false} {
		env := []string{"ONCELOG_ACCESS_FILE=" + accessFile}
		said := wantExitWithEnv(t, env, exitOK, "restored to", s3.withBucketFlags("restore", mockBucket, t.TempDir())...)
		if strings.Contains(said, "copy its access.json") != wantReminder {
			t.Errorf("with %s, restore said %q, want a reminder of the tokens: %t", env, said, wantReminder)
		}
	}
}

// A backup with "docker exec NAME oncelog" does not go through the image's entry point.
func TestImageHasTheProgramOnItsPath(t *testing.T) {
	t.Parallel()
	program := captures(`^COPY --from=build /oncelog (\S+)`, deployFile(t, "Containerfile"))[0]

	if folders := filepath.SplitList(fromImage(t).env["PATH"]); !slices.Contains(folders, path.Dir(program)) {
		t.Errorf("the image's PATH has %q, want the folder of %s", folders, program)
	}
}
