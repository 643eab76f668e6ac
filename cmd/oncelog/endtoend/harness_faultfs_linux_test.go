package endtoend

import (
	"context"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/faultfs"
)

// serveFaults is what a process that was started to serve a disk with faults does.
func serveFaults() { faultfs.Serve() }

// newServerOnFaultyDisk is a server whose data lies on a disk that fails when it is told to.
func newServerOnFaultyDisk(t *testing.T, flags ...string) (*serverProcess, *faultfs.FS) {
	t.Helper()
	fs := faultfs.New(t)
	g := newUnstartedServer(t, flags...)
	g.data = filepath.Join(fs.Dir, "data")
	t.Cleanup(func() { fs.Inject() }) // before the server is stopped
	g.start()
	return g, fs
}

// restartAfterFailure ends the server, checks what it leaves, and starts it again.
func restartAfterFailure(t *testing.T, g *serverProcess) {
	t.Helper()
	g.signal(syscall.SIGTERM)
	if code := g.exitCode(); code != exitFailure { // the snapshot at the end could not be taken
		t.Errorf("a server that has failed ends with code %d", code)
	}
	if out, err := exec.Command("oncelog", "check", g.data).CombinedOutput(); err != nil {
		t.Errorf("oncelog check: %v\n%s", err, out)
	}
	g.start()
}

// waitUntilOpen waits until the server, which may not be ready to take writes, has opened
// its store.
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
