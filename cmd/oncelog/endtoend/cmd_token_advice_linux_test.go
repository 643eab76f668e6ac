package endtoend

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

func TestTokenCreateNeedsAStoreInTheDefaultDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	create := func(wantToken bool, flags ...string) {
		t.Helper()
		var stderr strings.Builder
		cmd := exec.CommandContext(t.Context(), plainBinary(t), append([]string{"token", "create", "--scope", "admin"}, flags...)...)
		cmd.Dir, cmd.Stderr = dir, &stderr

		out, err := cmd.Output()
		_, isToken := access.TokenID(strings.TrimSpace(string(out)))
		if isToken != wantToken || (err == nil) != wantToken || strings.Contains(stderr.String(), "has no store") == wantToken {
			t.Errorf("with %q, got %v, %q and %q, want a token: %t", flags, err, out, &stderr, wantToken)
		}
	}

	create(false)
	isMissing(t, filepath.Join(dir, "oncelog-data"))
	create(true, "--data", "./oncelog-data")
	create(false) // the directory exists by now
	create(true, "--access-file", "tokens.json")

	must(t, os.WriteFile(filepath.Join(dir, "oncelog-data", "oncelog.db"), nil, 0o600))
	create(true)
}

func TestInaccessibleTokenFileIsExplained(t *testing.T) {
	t.Parallel()
	testenv.NeedRoot(t)

	const user = 1000
	dir := t.TempDir()
	file := filepath.Join(dir, access.FileName)
	wantExit(t, exitOK, "", "token", "create", "--scope", "admin", "--name", "anna", "--data", dir)
	must(t, os.Chown(dir, user, user))

	// The other user can reach neither the directory nor the binary by their paths, so it inherits both.
	var inherited []*os.File
	for _, path := range []string{plainBinary(t), dir} {
		opened, err := os.Open(path)
		must(t, err)
		t.Cleanup(func() { opened.Close() })
		inherited = append(inherited, opened)
	}
	wantAdvice := func(want string, lines ...string) {
		t.Helper()
		for _, line := range lines {
			cmd := exec.CommandContext(t.Context(), "/proc/self/fd/3", strings.Fields(line)...)
			cmd.Env, cmd.ExtraFiles = []string{"ONCELOG_DATA=/proc/self/fd/4"}, inherited
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: user, Gid: user}}
			if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
				t.Errorf("%s ended with %v and %q, want a failure with %q", line, err, out, want)
			}
		}
	}

	wantAdvice("belongs to user 0, but oncelog runs as user 1000",
		"serve --listen 127.0.0.1:0", "token list", "token revoke --name anna")
	must(t, os.Chown(file, user, user))
	must(t, os.Chmod(file, 0))
	wantAdvice("chmod u+rw", "token list")

	// Started by root, these commands switch to the directory's owner.
	must(t, os.Chmod(file, 0o600))
	wantExit(t, exitFailure, file+".lock belongs to user 0", "token", "create", "--scope", "admin", "--data", dir)
	must(t, os.Remove(file+".lock"))
	must(t, os.Chmod(dir, 0o555))
	wantExit(t, exitFailure, "update the Secret", "token", "revoke", "--name", "anna", "--data", dir)
}

func TestReadOnlyTokenFileIsExplained(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	testenv.NeedMount(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=1m"))
	t.Cleanup(func() { must(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })

	create := []string{"token", "create", "--scope", "admin", "--name", "anna", "--data", dir}
	wantExit(t, exitOK, "", create...)
	must(t, syscall.Mount("", dir, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))

	wantExit(t, exitFailure, "update the Secret", create...)
	wantExit(t, exitFailure, "update the Secret", "token", "revoke", "--name", "anna", "--data", dir)
}
