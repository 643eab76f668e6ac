package access_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// A revocation takes effect even if too many files are open when the server reads of it.
func TestRevocationThatCannotBeRead(t *testing.T) {
	e := newEnv(t)
	token := e.createToken(produceGrant("alice"))
	e.authenticate(bearer(token))
	if _, err := e.file.Revoke(func(g access.Grant) bool { return g.Name == "alice" }); err != nil {
		t.Fatal(err)
	}

	reloadWithoutDescriptors(t, e)
	e.wantRefused(bearer(token), "not-ready")
	e.reload()
	e.wantRefused(bearer(token), access.CodeUnauthenticated)
}

func TestUnchangedFileThatCannotBeOpenedEndsNoAccess(t *testing.T) {
	e := newEnv(t)
	reloadWithoutDescriptors(t, e)
	e.authenticate(request())

	alice := e.authenticate(bearer(e.createToken(produceGrant("alice"))))
	reloadWithoutDescriptors(t, e)
	if !isActive(alice) {
		t.Error("the caller's access has ended, want it kept")
	}
}

func TestFileThatIsMountedAloneAndReplacedRefusesEverybody(t *testing.T) {
	for _, keepsBackup := range []bool{false, true} {
		e := newUnstartedEnv(t)
		token := e.createToken(produceGrant("alice"))
		mounted := filepath.Join(t.TempDir(), "my tokens.json")
		if err := os.WriteFile(mounted, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		testenv.NeedMount(t, syscall.Mount(e.file.Path, mounted, "", syscall.MS_BIND, ""))
		t.Cleanup(func() { _ = syscall.Unmount(mounted, syscall.MNT_DETACH) })

		e.start(func(o *access.Options) { o.File = mounted })
		e.reload()
		e.authenticate(bearer(token))

		var err error
		if keepsBackup {
			err = os.Rename(e.file.Path, e.file.Path+"~")
		} else {
			_, err = e.file.Revoke(func(access.Grant) bool { return true })
		}
		if err != nil {
			t.Fatal(err)
		}

		if err := e.Reload(); err == nil || !strings.Contains(err.Error(), "mounted without its folder") {
			t.Errorf("with a backup: %t, Reload = %v, want it to name the mount", keepsBackup, err)
		}
		e.wantRefused(bearer(token), "not-ready")
	}
}

func reloadWithoutDescriptors(t *testing.T, e *env) {
	t.Helper()
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: limit.Max}); err != nil {
		t.Fatal(err)
	}

	failed := e.Reload()
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if failed == nil || !strings.Contains(failed.Error(), "too many open files") {
		t.Fatalf("Reload = %v, want too many open files", failed)
	}
}
