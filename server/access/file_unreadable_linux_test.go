package access_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/server/access"
)

// A revocation takes effect even if too many files are open when the server reads of it.
func TestRevocationThatCannotBeRead(t *testing.T) {
	e := newEnv(t)
	token := e.createToken(produceGrant("alice"))
	e.authenticate(bearer(token))
	if _, err := e.file.Revoke(func(g access.Grant) bool { return g.Name == "alice" }); err != nil {
		t.Fatal(err)
	}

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
	if err := e.Reload(); err != nil {
		t.Fatal(err)
	}
	e.wantRefused(bearer(token), access.CodeUnauthenticated)
}
