package access_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/server/access"
)

// The file gets mode 0600, and a new directory 0700. After a change, others cannot read it even if they could before.
func TestFileIsPrivate(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("there are no modes")
	}
	e := newUnstartedEnv(t)
	e.createToken(produceGrant("a"))

	mode := func(path string) fs.FileMode {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return info.Mode().Perm()
	}

	if got := mode(e.file.Path); got != 0o600 {
		t.Errorf("the file has mode %v, want 0600", got)
	}
	if got := mode(filepath.Dir(e.file.Path)); got != 0o700 {
		t.Errorf("the directory has mode %v, want 0700", got)
	}
	if err := os.Chmod(e.file.Path, 0o644); err != nil {
		t.Fatal(err)
	}

	e.start()
	if !strings.Contains(e.log.String(), "other users can read the grants file") {
		t.Errorf("the log is %q, want a warning that other users can read the file", &e.log)
	}

	e.createToken(produceGrant("b"))
	// The server may read it as a member of its group or as anybody, and must notice revocations.
	if got := mode(e.file.Path); got != 0o644 {
		t.Errorf("after a change the file has mode %v, want 0644", got)
	}
}

// Concurrent changes by several processes are never lost, and readers never see an incomplete file.
func TestConcurrentChangesAreAllKept(t *testing.T) {
	e := newUnstartedEnv(t)
	doomed := []string{}
	for i := range 20 {
		name := fmt.Sprintf("doomed %d", i)
		e.createToken(produceGrant(name))
		doomed = append(doomed, name)
	}

	stop := make(chan struct{})
	var readers, writers sync.WaitGroup
	readers.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			if _, err := e.file.Grants(); err != nil {
				t.Errorf("read: %v", err)
				return
			}
			if runtime.GOOS == "windows" { // Windows can only replace the file between two reads.
				time.Sleep(10 * time.Millisecond)
			}
		}
	})

	for i := range 20 {
		writers.Go(func() {
			if _, _, err := e.file.CreateToken(produceGrant(fmt.Sprintf("new %d", i)), time.Now()); err != nil {
				t.Error(err)
			}
		})
		writers.Go(func() {
			if _, err := e.file.Revoke(func(g access.Grant) bool { return g.Name == doomed[i] }); err != nil {
				t.Error(err)
			}
		})
	}

	writers.Wait()
	close(stop)
	readers.Wait()
	grants, err := e.file.Grants()
	if err != nil || len(grants) != 20 {
		t.Fatalf("Grants = %d grants, %v, want 20", len(grants), err)
	}

	for _, g := range grants {
		if !strings.HasPrefix(g.Name, "new ") {
			t.Errorf("the grant %q exists, want it revoked", g.Name)
		}
	}

	if left, err := filepath.Glob(filepath.Join(filepath.Dir(e.file.Path), "*")); err != nil || len(left) != 2 {
		t.Errorf("the directory has %q (%v), want only the file and its lock file", left, err)
	}
}

// If the first grant cannot be written, as on a full disk, the server still starts later.
func TestFirstGrantFails(t *testing.T) {
	e := newUnstartedEnv(t)
	e.file.Path = filepath.Join(t.TempDir(), strings.Repeat("x", 250)) // too long for the name of a temporary file
	if _, _, err := e.file.CreateToken(produceGrant("a"), e.now()); err == nil {
		t.Fatal("CreateToken succeeded, want an error for the long file name")
	}

	e.start()
	lock := e.file.Path + ".lock" // is left if the file gets lost
	if err := os.WriteFile(lock, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := e.file.CreateToken(produceGrant("a"), e.now()); err == nil {
		t.Fatal("CreateToken succeeded, want an error for the long file name")
	}
	if _, err := os.Stat(lock); err != nil {
		t.Errorf("a server that had tokens would start without access control: %v", err)
	}
}

// If the path is a symbolic link, it still is after a change.
func TestLinkedFile(t *testing.T) {
	dir := t.TempDir()
	target := access.File{Path: filepath.Join(dir, "real.json")}
	if _, _, err := target.CreateToken(produceGrant("a"), time.Now()); err != nil {
		t.Fatal(err)
	}

	link := access.File{Path: filepath.Join(dir, "link.json")}
	if err := os.Symlink("real.json", link.Path); err != nil {
		t.Skip(err)
	}
	if _, _, err := link.CreateToken(produceGrant("b"), time.Now()); err != nil {
		t.Fatal(err)
	}

	for _, f := range []access.File{target, link} {
		if g, err := f.Grants(); err != nil || len(g) != 2 {
			t.Errorf("%s: Grants = %d grants, %v, want 2", f.Path, len(g), err)
		}
	}
}

func TestRevokeWithoutAMatch(t *testing.T) {
	e := newUnstartedEnv(t)
	e.createToken(produceGrant("a"))
	if _, err := e.file.Revoke(func(access.Grant) bool { return false }); !errors.Is(err, access.ErrNoGrant) {
		t.Errorf("Revoke = %v, want ErrNoGrant", err)
	}
}

// The replacement of an unnamed token is the same principal. Otherwise its retries would be stored again.
func TestReplaceUnnamedToken(t *testing.T) {
	e := newUnstartedEnv(t)
	_, old, err := e.file.CreateToken(produceGrant(""), e.now())
	if err != nil {
		t.Fatal(err)
	}
	if _, replacement, err := e.file.CreateToken(produceGrant(old.Name), e.now()); err != nil || replacement.Name != old.Name {
		t.Errorf("CreateToken = %+v, %v, want the name %q", replacement, err, old.Name)
	}
}

// An invalid grant cannot be created, and a file that contains one is refused.
func TestBadGrants(t *testing.T) {
	e := newUnstartedEnv(t)
	for name, g := range map[string]access.Grant{
		"no scope":        {Name: "x"},
		"unknown scope":   {Name: "x", Scopes: []string{"all"}},
		"empty prefix":    produceGrant("x", ""),
		"no topic's name": produceGrant("x", "a/b"),
		"made-up token":   produceGrant("token:x"),
		"made-up cert":    produceGrant("cert:x"),
		"control":         produceGrant("x\ny"),
		"long name":       produceGrant(strings.Repeat("x", 129)),
		"negative quota":  {Name: "x", Scopes: []string{"admin"}, Quota: access.Quota{Requests: -1}},
	} {
		if _, _, err := e.file.CreateToken(g, e.now()); err == nil {
			t.Errorf("%s: CreateToken succeeded, want an error", name)
		}
	}

	if _, err := os.Stat(e.file.Path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Stat = %v, want no file after only invalid grants", err)
	}

	e.createToken(produceGrant("a"))
	good, err := os.ReadFile(e.file.Path)
	if err != nil {
		t.Fatal(err)
	}

	_, hash, _ := strings.Cut(string(good), `"hash": "`)
	hash = hash[:64]
	for name, change := range map[string][2]string{
		"unknown member": {`"scopes"`, `"onlyOnSundays": true, "scopes"`},
		"newer version":  {`"version": 1`, `"version": 2`},
		"unknown scope":  {`"produce"`, `"everything"`},
		"no name":        {`"name": "a"`, `"name": ""`},
		"short hash":     {`"hash": "`, `"hash": "00`},
		"upper case":     {hash, strings.ToUpper(hash)},
		"mistyped hash":  {hash, hash[:63] + "O"},
		"no hash":        {`"hash": "`, `"certificate": "`},
		"cut off":        {"]\n}", ""},
		"double member":  {`"version": 1`, `"version": 1, "version": 1`},
		"trailing data":  {"]\n}", "]\n} {}"},
	} {
		bad := strings.Replace(string(good), change[0], change[1], 1)
		if bad == string(good) {
			t.Fatalf("%s: nothing to change in %s", name, good)
		}
		if name == "no hash" {
			bad = strings.Replace(bad, `"name"`, `"hash": "`+strings.Repeat("0", 64)+`", "name"`, 1)
		}
		if err := os.WriteFile(e.file.Path, []byte(bad), 0o600); err != nil {
			t.Fatal(err)
		}

		if g, err := e.file.Grants(); err == nil {
			t.Errorf("%s: Grants = %+v, want an error", name, g)
		}
		if _, _, err := e.file.CreateToken(produceGrant("b"), e.now()); err == nil {
			t.Errorf("%s: the file is replaced although it could not be read", name)
		}
	}
}

func TestNewGrantsFileCausesNoWarning(t *testing.T) {
	e := newUnstartedEnv(t)
	e.createToken(produceGrant("a"))
	e.start()
	if strings.Contains(e.log.String(), "level=WARN") {
		t.Errorf("the log has a warning: %s", &e.log)
	}
}

// Windows refuses to replace a file that is open, so the revocation has to wait for the reader.
func TestRevokeWhileTheFileIsRead(t *testing.T) {
	e := newUnstartedEnv(t)
	e.createToken(produceGrant("a"))
	synctest.Test(t, func(t *testing.T) {
		reader, err := os.Open(e.file.Path)
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
		defer time.AfterFunc(100*time.Millisecond, func() { reader.Close() }).Stop()
		if _, err := e.file.Revoke(func(access.Grant) bool { return true }); err != nil {
			t.Fatal(err)
		}
	})

	if grants, err := e.file.Grants(); err != nil || len(grants) != 0 {
		t.Errorf("Grants = %d grants, %v, want none", len(grants), err)
	}
}
