//go:build linux

package faultfs

import (
	"syscall"
	"time"
)

// Kind identifies a type of file system operation.
type Kind string

// These are the kinds of file system operation. All except Link and Remove can be made to fail, and all except
// Read and Seek are recorded.
const (
	Read     Kind = "read"
	Seek     Kind = "seek" // lseek with SEEK_DATA or SEEK_HOLE
	Write    Kind = "write"
	Sync     Kind = "sync"
	Truncate Kind = "truncate"
	Create   Kind = "create"
	SyncDir  Kind = "syncdir"
	Link     Kind = "link"
	Remove   Kind = "remove"
)

// Fault describes an error, delay or short write to inject into matching operations. If several faults match an
// operation, only the first is applied.
type Fault struct {
	Kind Kind
	// Path restricts the fault to one file, given relative to the mount point. An empty path matches all files.
	Path string
	// After is the number of matching operations to let through before the fault triggers. Times is how often
	// the fault then triggers; 0 means without limit.
	After, Times int
	// From and To restrict the fault to operations that overlap the byte range [From, To) of the file. If To is
	// 0, any range matches.
	From, To int64
	// Delay blocks the operation for this long, or until the next call of [FS.Inject]. A test can therefore
	// hold an operation with a long delay and release it explicitly, without depending on timing.
	Delay time.Duration
	// Errno is the error that the operation returns, or 0 for none.
	Errno syscall.Errno
	// Short causes a short write: at most this many bytes are written and reported. If Short is 0, all bytes
	// are written.
	Short int
}

// Event is a recorded file system operation. Events are recorded in the order in which they took effect, so a
// Sync event covers all earlier writes to its file.
type Event struct {
	Kind   Kind
	Path   string
	From   string // for a Link event, the existing path of the file
	Offset int64
	Data   []byte
	Size   int64 // for a Truncate event, the new file size in bytes
}

// triggerFault returns the injected fault that matches an operation, if any, after waiting for the fault's
// delay.
func (s *fuseServerState) triggerFault(k Kind, path string, from, to int64) (f Fault, ok bool) {
	f, replaced, ok := s.consumeMatchingFault(k, path, from, to)
	if f.Delay > 0 {
		select {
		case <-time.After(f.Delay):
		case <-replaced:
		}
	}
	return f, ok
}

// consumeMatchingFault returns the first injected fault that applies to an operation. It updates the counters
// that delay a fault (Fault.After) and limit its repetitions (Fault.Times). The returned channel is closed when
// the test injects new faults.
func (s *fuseServerState) consumeMatchingFault(
	k Kind, path string, from, to int64,
) (f Fault, replaced <-chan struct{}, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for i := range s.faults {
		p := &s.faults[i]
		otherFile := p.Path != "" && p.Path != path
		outsideRange := p.To > 0 && (to <= p.From || from >= p.To)
		if p.Kind != k || otherFile || outsideRange {
			continue
		}

		if p.After > 0 {
			p.After--
			continue
		}
		if p.Times > 0 {
			p.Times--
			if p.Times == 0 {
				p.Times = -1
			}
		} else if p.Times < 0 {
			continue
		}

		s.triggered++
		return *p, s.replaced, true
	}
	return Fault{}, nil, false
}
