package server_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/access/certtest"
	"github.com/oncelog/oncelog/store/memory"
)

// mountSingleFile returns a path that stays attached to the file's inode, as a bind mount does. It needs no root.
func mountSingleFile(t *testing.T, path string) string {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })

	mounted := filepath.Join(t.TempDir(), filepath.Base(path))
	if err := os.Symlink(fmt.Sprintf("/proc/self/fd/%d", file.Fd()), mounted); err != nil {
		t.Fatal(err)
	}
	return mounted
}

// A mount can hide the replacement of a TLS file from the server.
func TestReplacedFileBehindAMountIsReported(t *testing.T) {
	t.Parallel()
	for _, mounted := range []string{"nothing", "cert.pem", "key.pem", "clients.pem"} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			onHost := func(name string) string { return filepath.Join(dir, name) }
			inContainer := func(name string) string {
				if name == mounted {
					return mountSingleFile(t, onHost(name))
				}
				return onHost(name)
			}

			auth := &authEnv{file: access.File{Path: onHost(access.FileName)}}
			auth.root = auth.token(t, "root", "admin")
			ca := certtest.NewCA(t, "ca")
			pair := ca.Server()
			writeTLSFiles := func() {
				pair.Write(t, onHost("cert.pem"), onHost("key.pem"))
				certtest.Replace(t, onHost("clients.pem"), ca.PEM())
			}
			writeTLSFiles()

			serverTLS, err := access.NewTLS(access.TLSOptions{
				Cert: inContainer("cert.pem"), Key: inContainer("key.pem"), ClientCA: inContainer("clients.pem"),
			})
			if err != nil {
				t.Fatal(err)
			}
			var log strings.Builder
			auth.control, err = access.New(access.Options{
				File: inContainer(access.FileName), TLS: serverTLS, Logger: slog.New(slog.NewTextHandler(&log, nil)),
			})
			if err != nil {
				t.Fatal(err)
			}
			s, err := server.New(server.Options{Access: auth.control})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Drain()
			s.Serve(memory.Open(memory.Options{}))
			p := findingsProbe{t, s}
			p.wantOpen("")

			writeTLSFiles()
			auth.reload(t)

			p.request(201, "PUT /topics/t", "", auth.root)
			wantWarnings := 1
			if mounted == "nothing" {
				wantWarnings = 0
				p.wantOpen("")
			} else if got := p.wantOpen("file-replaced")[0].Sentence; !strings.Contains(got, mounted) {
				t.Errorf("the finding says %q, want it to name %s", got, mounted)
			}
			if got := strings.Count(log.String(), "has been replaced"); got != wantWarnings {
				t.Errorf("with %s mounted, the log has %d warnings, want %d:\n%s", mounted, got, wantWarnings, &log)
			}
		})
	}
}

func TestInheritedKeyIsNotReportedAsReplaced(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	cert, key := filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	pair := certtest.NewCA(t, "ca").Server()
	pair.Write(t, cert, key)
	link := mountSingleFile(t, key)
	descriptor, err := os.Readlink(link)
	check(err)

	start := func(keyPath string) *access.Control {
		serverTLS, err := access.NewTLS(access.TLSOptions{Cert: cert, Key: keyPath})
		check(err)
		control, err := access.New(access.Options{File: filepath.Join(t.TempDir(), access.FileName), TLS: serverTLS})
		check(err)
		return control
	}

	controls := []*access.Control{start(descriptor), start("/dev/fd/" + filepath.Base(descriptor))}
	check(os.Remove(key))
	controls = append(controls, start(descriptor), start(link))

	for i, control := range controls {
		(&authEnv{control: control}).reload(t)
		if got := control.ReplacedFiles(); len(got) > 0 {
			t.Errorf("server %d reports %q as replaced, want no file", i, got)
		}
	}
}
