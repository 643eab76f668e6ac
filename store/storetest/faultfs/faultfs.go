//go:build linux

package faultfs

import (
	"context"
	"encoding/gob"
	"errors"
	"io"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

// FS is a mounted fault-injecting file system.
type FS struct {
	// Dir is the mount point, and Below is the backing directory that holds the files.
	Dir, Below string

	tb     testing.TB
	client *rpc.Client
	cmd    *exec.Cmd
	stderr *tailBuffer
}

// New mounts an empty file system, and unmounts it when the test ends. If FUSE is unavailable, the test is
// skipped, or fails if the environment variable ONCELOG_REQUIRE_MOUNTS is set.
func New(tb testing.TB) *FS {
	tb.Helper()
	below := tb.TempDir()
	fs := &FS{Dir: filepath.Join(tb.TempDir(), "mount"), Below: below, tb: tb, stderr: &tailBuffer{}}
	if err := os.Mkdir(fs.Dir, 0o700); err != nil {
		tb.Fatal(err)
	}

	self, err := os.Executable()
	if err != nil {
		tb.Fatal(err)
	}
	fs.cmd = exec.CommandContext(context.Background(), self)
	fs.cmd.Env = append(os.Environ(), envBackingDir+"="+below, envMountPoint+"="+fs.Dir)
	fs.cmd.Stderr = fs.stderr
	in, errIn := fs.cmd.StdinPipe()
	out, errOut := fs.cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut); err != nil {
		tb.Fatal(err)
	}
	if err := fs.cmd.Start(); err != nil {
		tb.Fatal(err)
	}

	fs.client = rpc.NewClient(pipeConn{out, in})
	tb.Cleanup(fs.unmount)

	var n int
	if err := fs.client.Call("faultfs.Struck", struct{}{}, &n); err != nil {
		fs.unmount()
		if os.Getenv("ONCELOG_REQUIRE_MOUNTS") != "" {
			tb.Fatalf("no FUSE file system can be mounted: %v %s", err, fs.stderr)
		}
		tb.Skipf("no FUSE file system can be mounted (it takes /dev/fuse, and root or fusermount3): %v %s",
			err, fs.stderr)
	}
	return fs
}

// unmount stops the FUSE server process, which unmounts the file system. It is safe to call more than once.
func (fs *FS) unmount() {
	fs.tb.Helper()
	if fs.client.Close() != nil { // an earlier call has already closed the RPC client
		return
	}

	killTimer := time.AfterFunc(time.Minute, func() {
		fs.tb.Error("the file system does not end")
		fs.cmd.Process.Kill() //nolint:errcheck // the process may already have exited
	})
	defer killTimer.Stop()
	fs.cmd.Wait() //nolint:errcheck // New reports a failure to mount
}

func (fs *FS) callServer(name string, args, reply any) {
	fs.tb.Helper()
	if err := fs.client.Call("faultfs."+name, args, reply); err != nil {
		fs.tb.Fatalf("faultfs: %s: %v %s", name, err, fs.stderr)
	}
}

// Inject replaces the active faults with the given ones. Without arguments, it removes all faults.
func (fs *FS) Inject(faults ...Fault) {
	fs.tb.Helper()
	fs.callServer("Inject", faults, &struct{}{})
}

// Struck returns how many times a fault has been triggered since the last call of [FS.Inject].
func (fs *FS) Struck() (n int) {
	fs.tb.Helper()
	fs.callServer("Struck", struct{}{}, &n)
	return n
}

// Record starts recording file system operations, which [FS.Events] later returns.
func (fs *FS) Record() {
	fs.tb.Helper()
	fs.callServer("Record", fs.eventLogPath(), &struct{}{})
}

func (fs *FS) eventLogPath() string { return filepath.Join(filepath.Dir(fs.Dir), "record") }

// Position returns the number of events recorded so far.
func (fs *FS) Position() (n int) {
	fs.tb.Helper()
	fs.callServer("Events", struct{}{}, &n)
	return n
}

// Events stops the recording and returns the recorded file system operations.
func (fs *FS) Events() []Event {
	fs.tb.Helper()
	fs.callServer("Stop", struct{}{}, &struct{}{})

	f, err := os.Open(fs.eventLogPath())
	if err != nil {
		fs.tb.Fatal(err)
	}
	defer f.Close() //nolint:errcheck // the file was only read

	var out []Event
	for dec := gob.NewDecoder(f); ; {
		var e Event
		err := dec.Decode(&e)
		if errors.Is(err, io.EOF) {
			return out
		}
		if err != nil {
			fs.tb.Fatal(err)
		}
		out = append(out, e)
	}
}

// pipeConn is the RPC connection to the FUSE server process, over its standard input and output.
type pipeConn struct {
	io.ReadCloser
	in io.WriteCloser
}

func (p pipeConn) Write(b []byte) (int, error) { return p.in.Write(b) }
func (p pipeConn) Close() error                { return p.in.Close() }

// tailBuffer keeps the end of the FUSE server's standard error, for use in failure messages.
type tailBuffer struct {
	mu   sync.Mutex
	text []byte
}

// Write appends b to the buffer, and discards all but the last 2000 bytes.
func (t *tailBuffer) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, b...)
	t.text = t.text[max(0, len(t.text)-2000):]
	return len(b), nil
}

// String returns the buffered output.
func (t *tailBuffer) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.text)
}
