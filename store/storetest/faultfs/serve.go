//go:build linux

package faultfs

import (
	"bufio"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net/rpc"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// These environment variables pass the backing directory and the mount point to the FUSE server process.
const (
	envBackingDir = "ONCELOG_FAULTFS_BELOW"
	envMountPoint = "ONCELOG_FAULTFS_MOUNT"
)

// Serve runs the FUSE server and then exits, if this process is a child started by [New]. Otherwise it returns
// immediately. Call it at the start of TestMain.
func Serve() {
	if os.Getenv(envMountPoint) == "" {
		return
	}
	if err := serve(os.Getenv(envBackingDir), os.Getenv(envMountPoint)); err != nil {
		fmt.Fprintln(os.Stderr, "faultfs:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// serve mounts the file system, and handles the test's RPC calls until standard input is closed.
func serve(backingDir, mountPoint string) error {
	s := &fuseServerState{replaced: make(chan struct{})}
	var st syscall.Stat_t
	if err := syscall.Stat(backingDir, &st); err != nil {
		return err
	}

	data := &fs.LoopbackRoot{Path: backingDir, Dev: st.Dev}
	newNode := func() *fuseNode { return &fuseNode{LoopbackNode: fs.LoopbackNode{RootData: data}, state: s} }
	//nolint:staticcheck // NewNode is deprecated, but its replacement only wraps nodes and cannot create them
	data.NewNode = func(*fs.LoopbackRoot, *fs.Inode, string, *syscall.Stat_t) fs.InodeEmbedder { return newNode() }
	root := newNode()
	data.RootNode = root

	// The kernel may cache metadata for a long time, because the backing directory changes only through this
	// mount.
	cacheTimeout := time.Hour
	server, err := fs.Mount(mountPoint, root, &fs.Options{
		AttrTimeout:  &cacheTimeout,
		EntryTimeout: &cacheTimeout,
		MountOptions: fuse.MountOptions{
			DirectMount:              true,
			FsName:                   "faultfs",
			Name:                     "faultfs",
			DisableXAttrs:            true,
			ExplicitDataCacheControl: true,
			MaxWrite:                 1 << 20,
		},
	})
	if err != nil {
		return fmt.Errorf("mount: %w", err)
	}

	calls := rpc.NewServer()
	if err := calls.RegisterName("faultfs", &Calls{s}); err != nil {
		return errors.Join(err, server.Unmount())
	}
	calls.ServeConn(stdioConn{})

	s.replaceFaults(nil)
	err = errors.Join(s.flushAndCloseEventLog(), server.Unmount())
	// Unmounting fails while a process has a file open. A lazy unmount completes when the last file is closed.
	if err != nil {
		err = syscall.Unmount(mountPoint, syscall.MNT_DETACH)
	}
	return err
}

// stdioConn is the RPC connection to the parent test process, over standard input and output.
type stdioConn struct{}

func (stdioConn) Read(p []byte) (int, error)  { return os.Stdin.Read(p) }
func (stdioConn) Write(p []byte) (int, error) { return os.Stdout.Write(p) }
func (stdioConn) Close() error                { return os.Stdin.Close() }

// fuseServerState holds the FUSE server's injected faults and its event recording.
type fuseServerState struct {
	// writeOrderMu is held while a backing file is changed and the event is recorded, so that events are
	// recorded in the order in which they took effect.
	writeOrderMu sync.Mutex

	mu         sync.Mutex
	faults     []Fault
	replaced   chan struct{} // closed when the faults are replaced
	triggered  int           // number of times a fault has triggered since the last injection
	eventCount int
	out        *bufio.Writer
	eventFile  io.Closer
	enc        *gob.Encoder
	err        error
}

// recordEvent appends e to the event log if recording is on.
func (s *fuseServerState) recordEvent(e *Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.enc == nil {
		return
	}
	s.eventCount++
	s.err = errors.Join(s.err, s.enc.Encode(e))
}

// flushAndCloseEventLog flushes and closes the event log, and returns any errors from writing it.
func (s *fuseServerState) flushAndCloseEventLog() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.enc == nil {
		return nil
	}
	err := errors.Join(s.err, s.out.Flush(), s.eventFile.Close())
	s.enc, s.out, s.eventFile, s.err = nil, nil, nil, nil
	return err
}

// Calls is the net/rpc service through which a test controls the FUSE server process.
type Calls struct{ s *fuseServerState }

// Inject replaces the active faults.
func (c *Calls) Inject(faults []Fault, _ *struct{}) error {
	c.s.replaceFaults(faults)
	return nil
}

// replaceFaults activates a new list of faults, and unblocks the operations that the previous faults are
// delaying.
func (s *fuseServerState) replaceFaults(faults []Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.replaced)
	s.faults = faults
	s.triggered = 0
	s.replaced = make(chan struct{})
}

// Struck sets n to the number of times a fault has been triggered since the last call of Inject.
func (c *Calls) Struck(_ struct{}, n *int) error {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	*n = c.s.triggered
	return nil
}

// Record starts recording file system events to the file at path.
func (c *Calls) Record(path string, _ *struct{}) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}

	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.s.out = bufio.NewWriterSize(f, 1<<20)
	c.s.eventFile = f
	c.s.eventCount = 0
	c.s.enc = gob.NewEncoder(c.s.out)
	return nil
}

// Events sets n to the number of events recorded so far.
func (c *Calls) Events(_ struct{}, n *int) error {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	*n = c.s.eventCount
	return nil
}

// Stop stops recording file system events.
func (c *Calls) Stop(_ struct{}, _ *struct{}) error { return c.s.flushAndCloseEventLog() }
