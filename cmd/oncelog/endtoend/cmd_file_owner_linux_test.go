package endtoend

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/host"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testenv"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestRootFollowsNoLinks: the server's user owns the data directory and may have put links
// there. A command that root runs on it changes nothing of root's through them, and leaves
// files that the server can read.
func TestRootFollowsNoLinks(t *testing.T) {
	testenv.NeedRoot(t)

	const user = 54321
	for link, args := range map[string][]string{
		"access.json.lock": {"token", "create", "--scope", "produce", "--data"},
		"access.json":      {"token", "create", "--scope", "produce", "--data"},
		"oncelog.db":       {"compact"},
	} {
		t.Run(link, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "only-root-enters") // as systemd's for dynamic users
			data, secret := filepath.Join(dir, "data"), filepath.Join(dir, "secret")
			must(t, os.Mkdir(dir, 0o700))
			must(t, os.Mkdir(data, 0o700))
			must(t, os.WriteFile(secret, []byte("{}"), 0o600))
			must(t, os.Symlink(secret, filepath.Join(data, link)))
			must(t, os.Chown(data, user, user))

			out, err := exec.Command("oncelog", append(args, data)...).CombinedOutput()
			if err == nil {
				t.Errorf("the command succeeded, want a failure:\n%s", out)
			}
			if got := ownerOf(t, secret); got != 0 {
				t.Errorf("root's file belongs to user %d now:\n%s", got, out)
			}
			if text, err := os.ReadFile(secret); err != nil || string(text) != "{}" {
				t.Errorf("root's file has %q, %v; want it unchanged", text, err)
			}
			if left, err := filepath.Glob(filepath.Join(dir, "*")); err != nil || len(left) != 2 {
				t.Errorf("got the files %q, %v; want only data and secret", left, err)
			}

			must(t, os.Remove(filepath.Join(data, link)))
			if out, err := exec.Command("oncelog", "token", "create", "--scope", "produce", "--data", data).CombinedOutput(); err != nil {
				t.Fatalf("without the link: %v\n%s", err, out)
			}
			if got := ownerOf(t, filepath.Join(data, "access.json")); got != user {
				t.Errorf("the tokens belong to user %d, want %d", got, user)
			}

			below := filepath.Join(data, "new", "data")
			if out, err := exec.Command("oncelog", "token", "create", "--scope", "produce", "--data", below).CombinedOutput(); err != nil {
				t.Fatalf("in a new directory: %v\n%s", err, out)
			}
			if got := ownerOf(t, below); got != user {
				t.Errorf("the new directory belongs to user %d, want %d", got, user)
			}
		})
	}
}

// TestRestoreFollowsNoLinks: root may restore a store of the server's user. A link there must not give that user a copy
// of root's file.
func TestRestoreFollowsNoLinks(t *testing.T) {
	testenv.NeedRoot(t)
	g := newServerProcess(t)
	old, data := t.TempDir(), t.TempDir()
	secret, file := filepath.Join(t.TempDir(), "secret.db"), filepath.Join(old, "oncelog.db")
	if out, err := exec.Command("oncelog", "backup", "--url", g.url, secret).CombinedOutput(); err != nil {
		t.Fatalf("backup: %v\n%s", err, out)
	}

	must(t, os.Symlink(secret, file))
	must(t, errors.Join(os.Chown(old, 54321, 54321), os.Chown(data, 54321, 54321)))
	restore := exec.Command("oncelog", "restore", file, data)
	if out, err := restore.CombinedOutput(); err == nil {
		t.Errorf("the server's user got root's file:\n%s", out)
	}

	must(t, os.Symlink(filepath.Dir(secret), filepath.Join(old, "link")))
	if out, err := exec.Command("oncelog", "restore", filepath.Join(old, "link", "secret.db"), data).CombinedOutput(); err == nil {
		t.Errorf("the server's user got root's file by a link to its directory:\n%s", out)
	}

	must(t, errors.Join(os.Remove(file), os.Rename(secret, file)))
	if out, err := exec.Command("oncelog", restore.Args[1:]...).CombinedOutput(); err != nil {
		t.Errorf("without the link: %v\n%s", err, out)
	}
}

// The server's user may also own the directory above the data, and replace the data with a link to another user's
// store.
func TestRootStaysInside(t *testing.T) {
	testenv.NeedRoot(t)
	const user, other = 54321, 54322
	g := newServerProcess(t)
	home, store := t.TempDir(), t.TempDir()
	link, fresh, file := filepath.Join(home, "data"), filepath.Join(home, "new"), filepath.Join(store, "oncelog.db")
	if out, err := exec.Command("oncelog", "backup", "--url", g.url, file).CombinedOutput(); err != nil {
		t.Fatalf("backup: %v\n%s", err, out)
	}

	must(t, errors.Join(os.Mkdir(fresh, 0o700), os.Symlink(store, link)))
	must(t,
		errors.Join(os.Chown(home, user, user), os.Chown(fresh, user, user), os.Chown(store, other, other),
			os.Chown(file, other, other)))

	own, shared := filepath.Join(t.TempDir(), "link"), t.TempDir() // root's own link; a directory that the user may write to
	must(t, errors.Join(os.Symlink(link, own), os.Chown(shared, 0, user), os.Chmod(shared, 0o770)))
	public := t.TempDir()
	must(t, errors.Join(os.Chmod(public, 0o777), os.Symlink(store, filepath.Join(shared, "data"))))

	planted := filepath.Join(t.TempDir(), "link") // in a place like /tmp
	must(t,
		errors.Join(os.Chmod(filepath.Dir(planted), os.ModeSticky|0o777), os.Symlink(file, planted),
			os.Lchown(planted, user, user)))

	tokens := filepath.Join(t.TempDir(), "access.json") // root's own link to a file
	must(t,
		errors.Join(os.Symlink(filepath.Join(link, "access.json"), tokens),
			os.WriteFile(tokens, []byte(`{"version":1,"grants":[]}`), 0o600)))

	near := filepath.Join(home, "near") // a link that stays below the first directory that is not only root's
	must(t, errors.Join(os.Symlink("../"+filepath.Base(store), near), os.Chmod(filepath.Dir(home), 0o775)))

	for _, args := range [][]string{
		{"token", "create", "--scope", "admin", "--data", near},
		{"restore", filepath.Join(near, "oncelog.db"), fresh},
	} {
		if out, err := exec.Command("oncelog", args...).CombinedOutput(); err == nil ||
			!strings.Contains(string(out), "give the real path") {
			t.Errorf("%s followed the link:\n%s", args, out)
		}
	}

	must(t, os.Chmod(filepath.Dir(home), 0o700))
	for _, args := range [][]string{
		{"token", "create", "--scope", "admin", "--access-file", tokens},
		{"backup", "--url", g.url, filepath.Join(link, "backup.db")},
		{"restore", planted, fresh},
		{"token", "create", "--scope", "admin", "--data", public},
		{"token", "create", "--scope", "admin", "--data", filepath.Join(shared, "data")},
		{"token", "create", "--scope", "admin", "--data", own},
		{"token", "create", "--scope", "admin", "--data", shared},
		{"restore", filepath.Join(link, "oncelog.db"), fresh},
		{"token", "create", "--scope", "admin", "--data", link},
		{"compact", link},
	} {
		if out, err := exec.Command("oncelog", args...).CombinedOutput(); err == nil {
			t.Errorf("%s followed the link:\n%s", args, out)
		}
	}
}

// TestServerDropsRoot: root may start the server in the directory of the server's user, perhaps to see why it fails. With
// links there, that user could make it read and write any file of root's.
func TestServerDropsRoot(t *testing.T) {
	testenv.NeedRoot(t)
	g := newUnstartedServer(t)
	must(t, errors.Join(os.Mkdir(g.data, 0o700), os.Chown(g.data, 54321, 0)))
	g.start()

	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", g.cmd.Process.Pid))
	must(t, err)
	if !strings.Contains(string(status), "Uid:\t54321\t54321\t54321\t54321\nGid:\t65534\t65534\t65534\t65534\n") {
		t.Errorf("the server has kept rights of root:\n%s", status)
	}
	g.oncelog("backup", filepath.Join(t.TempDir(), "backup.db"))
}

// The owner of the directory above root's data can replace the data directory, and put links beside it.
func TestServerOfRootKeepsItsDirectory(t *testing.T) {
	testenv.NeedRoot(t)

	g := newUnstartedServer(t, "--listen-file", "url")
	g.dir = filepath.Dir(g.data)
	elsewhere := t.TempDir()
	must(t, errors.Join(os.Mkdir(g.data, 0o700), os.Chown(g.dir, 54321, 54321)))
	must(t, os.Symlink(filepath.Join(elsewhere, "secret"), filepath.Join(g.dir, "url.part")))

	g.start()
	_, err := os.Stat(filepath.Join(g.dir, "url"))
	must(t, errors.Join(err, os.Rename(g.data, g.data+"-moved"), os.Symlink(elsewhere, g.data)))

	g.data += "-moved"
	g.stop()
	if written, err := os.ReadDir(elsewhere); err != nil || len(written) > 0 {
		t.Errorf("got the files %v, %v; want nothing written through the links", written, err)
	}
}

// In a directory like /tmp, another user could create the data directory between the check and its use.
func TestRootReservesItsDirectory(t *testing.T) {
	testenv.NeedRoot(t)
	tmp := t.TempDir()
	must(t, os.Chmod(tmp, os.ModeSticky|0o777))

	dir, err := host.AsOwner(filepath.Join(tmp, "data"))
	must(t, err)
	if err := os.Mkdir(dir, 0o700); !errors.Is(err, os.ErrExist) {
		t.Errorf("Mkdir = %v, want ErrExist", err)
	}
}

// TestRootRefusesDanglingLinks: the server's user can move its directory away while root looks for the owner, and then
// move it back.
func TestRootRefusesDanglingLinks(t *testing.T) {
	testenv.NeedRoot(t)
	home, link := t.TempDir(), filepath.Join(t.TempDir(), "link")

	must(t, errors.Join(os.Chown(home, 54321, 54321), os.Symlink(filepath.Join(home, "data"), link)))
	for _, dir := range []string{link, link + "/", link + "/below"} {
		if _, err := host.AsOwner(dir); err == nil {
			t.Errorf("AsOwner(%s) succeeded, want an error", dir)
		}
	}
}

// Commands must resolve paths as the kernel does, or they would check one directory and use another.
func TestRootResolvesLikeTheSystem(t *testing.T) {
	testenv.NeedRoot(t)
	testenv.NeedPrograms(t, "bash")

	g := newServerProcess(t)
	script := exec.Command("bash", "-exc", `
		mkdir -p releases/1 data
		chown 54321 data
		ln -s releases/1 current
		ln -s current/../../data link
		cd current
		for dir in ../../data ../../link; do
			oncelog token create --scope admin --data $dir
			test $(stat -c %u $dir/access.json) = 54321
			rm $dir/*
		done
		oncelog backup --url $0 ../../data/backup
		cat ../../data/backup | oncelog restore /dev/stdin new`, g.url)

	script.Dir = t.TempDir()
	if out, err := script.CombinedOutput(); err != nil {
		t.Errorf("the script failed: %v\n%s", err, out)
	}
}

// A server that may not read the token file refuses requests, because the file may hold the first token or a
// revocation.
func TestTokensThatTheServerMayNotRead(t *testing.T) {
	testrun.Long(t)
	testenv.NeedRoot(t)

	const user = 54321
	g := newUnstartedServer(t)
	must(t, errors.Join(os.Mkdir(g.data, 0o700), os.Chown(g.data, user, user)))
	g.start()
	made, file := filepath.Join(t.TempDir(), "access.json"), filepath.Join(g.data, "access.json")
	token, err := exec.Command("oncelog", "token", "create", "--scope", "admin", "--access-file", made).Output()
	must(t, errors.Join(err, os.Rename(made, file)))
	client, err := producer.NewClient(g.url, producer.WithToken(strings.TrimSpace(string(token))))
	must(t, err)
	defer client.CloseIdleConnections()

	for _, owner := range []int{0, user, 0, user} {
		must(t, os.Chown(file, owner, owner))
		eventually(t, func() error {
			_, err := client.Topics(t.Context(), producer.Page{})
			obeyed := owner == user && err == nil || owner == 0 && errors.Is(err, producer.CodeNotReady)
			return errorUnless(obeyed, "the file belongs to user %d: %v", owner, err)
		})
	}
}

// TestTokenFileWithRootsGroupIsRefused: a file that root has copied may still belong to root's group. The server might depend on that
// group to read it, so the command does not change the mode, but says what to do.
func TestTokenFileWithRootsGroupIsRefused(t *testing.T) {
	testenv.NeedRoot(t)
	const user = 54321
	dir := t.TempDir()
	file := filepath.Join(dir, "access.json")

	revoke := func() (string, error) {
		out, err := exec.Command("oncelog", "token", "revoke", "--name", "a", "--data", dir).CombinedOutput()
		return string(out), err
	}

	must(t, os.Chown(dir, user, user))
	if out, err := exec.Command("oncelog", "token", "create", "--scope", "admin", "--name", "a", "--data", dir).CombinedOutput(); err != nil {
		t.Fatalf("token create: %v\n%s", err, out)
	}

	must(t, errors.Join(os.Chown(file, user, 0), os.Chmod(file, 0o644)))
	if out, err := revoke(); err == nil || !strings.Contains(out, "chmod 600") {
		t.Errorf("token revoke = %v, want a failure that advises chmod 600\n%s", err, out)
	}

	must(t, os.Chmod(file, 0o600))
	if out, err := revoke(); err != nil {
		t.Errorf("after chmod 600, token revoke = %v, want success\n%s", err, out)
	}
}

func ownerOf(t *testing.T, path string) uint32 {
	t.Helper()
	info, err := os.Stat(path)
	must(t, err)
	return info.Sys().(*syscall.Stat_t).Uid
}
