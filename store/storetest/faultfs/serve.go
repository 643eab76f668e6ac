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

// Environment of the process that serves: the directory that is shown, and where.
const (
	envBackingDir = "ONCELOG_FAULTFS_BELOW"
	envMountPoint = "ONCELOG_FAULTFS_MOUNT"
)

// Serve serves the file system and does not return, if that is what this process was
// started for by [New]; otherwise it does nothing.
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

// serve mounts and answers calls until standard input ends.
func serve(backingDir, mountPoint string) error {
	s := &serverState{replaced: make(chan struct{})}
	var st syscall.Stat_t
	if err := syscall.Stat(backingDir, &st); err != nil {
		return err
	}
	data := &fs.LoopbackRoot{Path: backingDir, Dev: st.Dev}
	newNode := func() *fuseNode { return &fuseNode{LoopbackNode: fs.LoopbackNode{RootData: data}, state: s} }
	//nolint:staticcheck // what replaces it wraps nodes and does not make them
	data.NewNode = func(*fs.LoopbackRoot, *fs.Inode, string, *syscall.Stat_t) fs.InodeEmbedder { return newNode() }
	root := newNode()
	data.RootNode = root
	cacheTimeout := time.Hour // nobody else changes anything
	server, err := fs.Mount(mountPoint, root, &fs.Options{
		AttrTimeout: &cacheTimeout, EntryTimeout: &cacheTimeout,
		MountOptions: fuse.MountOptions{
			DirectMount: true, FsName: "faultfs", Name: "faultfs", DisableXAttrs: true,
			ExplicitDataCacheControl: true, MaxWrite: 1 << 20,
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
	err = errors.Join(s.stopRecording(), server.Unmount())
	if err != nil { // somebody has a file open: it goes when they do
		err = syscall.Unmount(mountPoint, syscall.MNT_DETACH)
	}
	return err
}

// stdioConn is the connection to the test.
type stdioConn struct{}

func (stdioConn) Read(p []byte) (int, error)  { return os.Stdin.Read(p) }
func (stdioConn) Write(p []byte) (int, error) { return os.Stdout.Write(p) }
func (stdioConn) Close() error                { return os.Stdin.Close() }

// serverState is what the serving process knows.
type serverState struct {
	// writeOrderMu is held while the file below is changed and the event recorded.
	writeOrderMu sync.Mutex

	mu         sync.Mutex
	faults     []Fault
	replaced   chan struct{} // closed when the faults are replaced
	triggered  int           // faults that have happened
	eventCount int
	out        *bufio.Writer
	eventFile  io.Closer
	enc        *gob.Encoder
	err        error
}

// recordEvent notes an event if there is a record.
func (s *serverState) recordEvent(e *Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.enc == nil {
		return
	}
	s.eventCount++
	s.err = errors.Join(s.err, s.enc.Encode(e))
}

// stopRecording ends the record.
func (s *serverState) stopRecording() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.enc == nil {
		return nil
	}
	err := errors.Join(s.err, s.out.Flush(), s.eventFile.Close())
	s.enc, s.out, s.eventFile, s.err = nil, nil, nil, nil
	return err
}

// Calls is what the test asks the serving process for.
type Calls struct{ s *serverState }

// Inject replaces the faults.
func (c *Calls) Inject(faults []Fault, _ *struct{}) error {
	c.s.replaceFaults(faults)
	return nil
}

// replaceFaults replaces the faults, and ends the delays of those before.
func (s *serverState) replaceFaults(faults []Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.replaced)
	s.faults, s.triggered, s.replaced = faults, 0, make(chan struct{})
}

// Struck tells how many faults have happened since they were injected.
func (c *Calls) Struck(_ struct{}, n *int) error {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	*n = c.s.triggered
	return nil
}

// Record begins to record events into a file.
func (c *Calls) Record(path string, _ *struct{}) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.s.out, c.s.eventFile, c.s.eventCount = bufio.NewWriterSize(f, 1<<20), f, 0
	c.s.enc = gob.NewEncoder(c.s.out)
	return nil
}

// Events tells how many events have been recorded.
func (c *Calls) Events(_ struct{}, n *int) error {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	*n = c.s.eventCount
	return nil
}

// Stop ends the record.
func (c *Calls) Stop(_ struct{}, _ *struct{}) error { return c.s.stopRecording() }
