package endtoend

import (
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
