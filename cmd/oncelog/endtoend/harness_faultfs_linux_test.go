package endtoend

import (
	"context"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/faultfs"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// serveFaults serves the fault-injecting file system if this process was started for that purpose.
func serveFaults() { faultfs.Serve() }

// newServerOnFaultyDisk starts a server whose data directory is on a file system into which the test can inject faults.
func newServerOnFaultyDisk(t *testing.T, flags ...string) (*serverProcess, *faultfs.FS) {
	t.Helper()
	fs := faultfs.New(t)
	g := newUnstartedServer(t, flags...)
	g.data = filepath.Join(fs.Dir, "data")
	t.Cleanup(func() { fs.Inject() }) // before the server is stopped
	g.start()
	return g, fs
}

// restartAfterFailure stops a server whose disk has failed, checks its data, and starts it again.
func restartAfterFailure(t *testing.T, g *serverProcess) {
	t.Helper()
	g.signal(syscall.SIGTERM)
	if code := g.exitCode(); code != exitFailure { // it cannot take its final snapshot
		t.Errorf("the failed server exited with code %d, want %d", code, exitFailure)
	}
	if out, err := exec.Command("oncelog", "check", g.data).CombinedOutput(); err != nil {
		t.Errorf("oncelog check: %v\n%s", err, out)
	}
	g.start()
}

// waitUntilOpen waits until the server has opened its store. The server may still refuse writes.
func waitUntilOpen(t *testing.T, g *serverProcess, topic string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	if err := retryTransient(ctx, func() error {
		_, err := g.client.Partition(ctx, topic, 0)
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

// smallDisk mounts a file system of 32 MiB.
func smallDisk(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	testenv.NeedMount(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=32m"))
	t.Cleanup(func() {
		// A process that another test is starting may hold a file here for a moment.
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Errorf("unmount: %v", err)
		}
	})

	return dir
}
