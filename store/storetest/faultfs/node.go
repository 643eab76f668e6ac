//go:build linux

package faultfs

import (
	"context"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// fuseNode is a file or directory that forwards operations to the backing directory, with fault injection and
// recording.
type fuseNode struct {
	fs.LoopbackNode
	state *fuseServerState
}

var (
	_ fs.NodeOpener         = (*fuseNode)(nil)
	_ fs.NodeCreater        = (*fuseNode)(nil)
	_ fs.NodeSetattrer      = (*fuseNode)(nil)
	_ fs.NodeLinker         = (*fuseNode)(nil)
	_ fs.NodeUnlinker       = (*fuseNode)(nil)
	_ fs.NodeOpendirHandler = (*fuseNode)(nil)
)

func (n *fuseNode) relativePath() string { return n.Path(n.Root()) }

func (n *fuseNode) backingPath(name string) string {
	return filepath.Join(n.RootData.Path, n.relativePath(), name)
}

// Open opens a file.
func (n *fuseNode) Open(_ context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	f, err := os.OpenFile(n.backingPath(""), int(flags)&^syscall.O_APPEND, 0)
	if err != nil {
		return nil, 0, fs.ToErrno(err)
	}
	return &fileHandle{state: n.state, path: n.relativePath(), f: f}, 0, fs.OK
}

// Create creates and opens a file, unless an injected fault makes it fail.
func (n *fuseNode) Create(
	ctx context.Context, name string, flags, mode uint32, out *fuse.EntryOut,
) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	path := filepath.Join(n.relativePath(), name)
	if f, ok := n.state.triggerFault(Create, path, 0, 0); ok {
		if f.Errno != 0 {
			return nil, nil, 0, f.Errno
		}
	}

	f, err := os.OpenFile(n.backingPath(name), int(flags)&^syscall.O_APPEND|os.O_CREATE, os.FileMode(mode))
	if err != nil {
		return nil, nil, 0, fs.ToErrno(err)
	}

	child, errno := n.Lookup(ctx, name, out)
	if errno != fs.OK {
		f.Close() //nolint:errcheck // the Lookup error is returned instead
		return nil, nil, 0, errno
	}

	n.state.recordEvent(&Event{Kind: Create, Path: path})
	return child, &fileHandle{state: n.state, path: path, f: f}, 0, fs.OK
}

// Link creates a hard link and records the event.
func (n *fuseNode) Link(
	ctx context.Context, target fs.InodeEmbedder, name string, out *fuse.EntryOut,
) (*fs.Inode, syscall.Errno) {
	from := target.EmbeddedInode().Path(n.Root())
	child, errno := n.LoopbackNode.Link(ctx, target, name, out)
	if errno == fs.OK {
		n.state.recordEvent(&Event{Kind: Link, Path: filepath.Join(n.relativePath(), name), From: from})
	}
	return child, errno
}

// Unlink removes a directory entry and records the event.
func (n *fuseNode) Unlink(ctx context.Context, name string) syscall.Errno {
	errno := n.LoopbackNode.Unlink(ctx, name)
	if errno == fs.OK {
		n.state.recordEvent(&Event{Kind: Remove, Path: filepath.Join(n.relativePath(), name)})
	}
	return errno
}

// Setattr changes a file's attributes. Only a change of size (a truncation) is recorded and subject to injected
// faults.
func (n *fuseNode) Setattr(ctx context.Context, h fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	size, truncates := in.GetSize()
	if !truncates {
		return n.LoopbackNode.Setattr(ctx, nil, in, out)
	}

	if f, ok := n.state.triggerFault(Truncate, n.relativePath(), int64(size), int64(size)); ok {
		if f.Errno != 0 {
			return f.Errno
		}
	}

	n.state.writeOrderMu.Lock()
	defer n.state.writeOrderMu.Unlock()
	errno := n.LoopbackNode.Setattr(ctx, nil, in, out)
	if errno == fs.OK {
		n.state.recordEvent(&Event{Kind: Truncate, Path: n.relativePath(), Size: int64(size)})
	}
	return errno
}

// OpendirHandle opens a directory.
func (n *fuseNode) OpendirHandle(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	list, errno := fs.NewLoopbackDirStream(n.backingPath(""))
	return &dirHandle{state: n.state, path: n.relativePath(), list: list}, 0, errno
}

// dirHandle is the FUSE handle of an open directory.
type dirHandle struct {
	state *fuseServerState
	path  string
	list  fs.DirStream
}

// Readdirent returns the next directory entry, or nil at the end.
func (d *dirHandle) Readdirent(context.Context) (*fuse.DirEntry, syscall.Errno) {
	if !d.list.HasNext() {
		return nil, fs.OK
	}
	e, errno := d.list.Next()
	return &e, errno
}

// Releasedir closes the directory.
func (d *dirHandle) Releasedir(context.Context, uint32) { d.list.Close() }

// Fsyncdir records a directory sync, after which the directory's entries survive a simulated power loss.
func (d *dirHandle) Fsyncdir(context.Context, uint32) syscall.Errno {
	return d.state.simulateFsync(SyncDir, d.path)
}

// fileHandle is the FUSE handle of an open file.
type fileHandle struct {
	state *fuseServerState
	path  string
	f     *os.File
}

// Read reads from the backing file, unless an injected fault makes it fail.
func (f *fileHandle) Read(_ context.Context, dest []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	if fault, ok := f.state.triggerFault(Read, f.path, off, off+int64(len(dest))); ok {
		if fault.Errno != 0 {
			return nil, fault.Errno
		}
	}

	n, err := syscall.Pread(int(f.f.Fd()), dest, off)
	if err != nil {
		return nil, fs.ToErrno(err)
	}
	return fuse.ReadResultData(dest[:n]), fs.OK
}

// Write writes to the backing file and records the event. An injected fault can fail or shorten the write.
func (f *fileHandle) Write(_ context.Context, data []byte, off int64) (uint32, syscall.Errno) {
	if fault, ok := f.state.triggerFault(Write, f.path, off, off+int64(len(data))); ok {
		switch {
		case fault.Errno != 0:
			return 0, fault.Errno
		case fault.Short > 0:
			data = data[:min(fault.Short, len(data))]
		}
	}

	f.state.writeOrderMu.Lock()
	defer f.state.writeOrderMu.Unlock()
	n, err := f.f.WriteAt(data, off)
	if n > 0 {
		f.state.recordEvent(&Event{Kind: Write, Path: f.path, Offset: off, Data: data[:n]})
	}
	return uint32(n), fs.ToErrno(err)
}

// Allocate implements fallocate, but only for punching holes. For fault injection and recording, punching a
// hole counts as writing zeros.
func (f *fileHandle) Allocate(_ context.Context, off, size uint64, mode uint32) syscall.Errno {
	if mode&unix.FALLOC_FL_PUNCH_HOLE == 0 {
		return syscall.EOPNOTSUPP
	}

	from, to := int64(off), int64(off+size)
	if fault, ok := f.state.triggerFault(Write, f.path, from, to); ok && fault.Errno != 0 {
		return fault.Errno
	}

	f.state.writeOrderMu.Lock()
	defer f.state.writeOrderMu.Unlock()

	// Record writes of zeros only for the parts of the range that hold data, because the punched range may be
	// very large.
	var writes []*Event
	for at := from; ; {
		data, err := f.f.Seek(at, unix.SEEK_DATA)
		if err != nil || data >= to {
			break
		}
		if at, err = f.f.Seek(data, unix.SEEK_HOLE); err != nil {
			return fs.ToErrno(err)
		}
		writes = append(writes, &Event{Kind: Write, Path: f.path, Offset: data, Data: make([]byte, min(at, to)-data)})
	}

	if err := unix.Fallocate(int(f.f.Fd()), mode, from, to-from); err != nil {
		return fs.ToErrno(err)
	}
	for _, w := range writes {
		f.state.recordEvent(w)
	}
	return fs.OK
}

// Lseek implements SEEK_DATA and SEEK_HOLE on the backing file.
func (f *fileHandle) Lseek(_ context.Context, off uint64, whence uint32) (uint64, syscall.Errno) {
	if fault, ok := f.state.triggerFault(Seek, f.path, int64(off), int64(off)+1); ok && fault.Errno != 0 {
		return 0, fault.Errno
	}
	at, err := unix.Seek(int(f.f.Fd()), int64(off), int(whence))
	return uint64(at), fs.ToErrno(err)
}

// Fsync records a sync, after which the file's earlier writes survive a simulated power loss. The backing file
// is not synced.
func (f *fileHandle) Fsync(context.Context, uint32) syscall.Errno {
	return f.state.simulateFsync(Sync, f.path)
}

// Flush is called when a descriptor is closed.
func (f *fileHandle) Flush(context.Context) syscall.Errno { return fs.OK }

// Release closes the file.
func (f *fileHandle) Release(context.Context) syscall.Errno { return fs.ToErrno(f.f.Close()) }

// simulateFsync records an fsync of a file or directory, unless an injected fault makes it fail.
func (s *fuseServerState) simulateFsync(k Kind, path string) syscall.Errno {
	if f, ok := s.triggerFault(k, path, 0, 0); ok {
		if f.Errno != 0 {
			return f.Errno
		}
	}

	s.writeOrderMu.Lock()
	defer s.writeOrderMu.Unlock()
	s.recordEvent(&Event{Kind: k, Path: path})
	return fs.OK
}
