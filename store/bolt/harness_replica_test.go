package bolt_test

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/store/bolt"
)

// memoryLog is a replica with one slot for each group, after an empty slot 0.
type memoryLog struct {
	mu     sync.Mutex
	first  uint64 // the group before slot 1
	groups []bolt.Group
	base   storedBase
	// hold, if it is set, is asked before each checkpoint.
	hold atomic.Pointer[func() error]
}

// storedBase is a base in memory.
type storedBase struct {
	content []byte
	options bolt.LoadOptions
}

func readBase(t *testing.T, b *bolt.Base) storedBase {
	t.Helper()
	content, err := io.ReadAll(b.Content)
	if err != nil {
		t.Fatal(err)
	}
	return storedBase{content, bolt.LoadOptions{Store: "id", Place: b.Place, SHA256: b.SHA256}}
}

func (l *memoryLog) Tap(g bolt.Group) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.groups = append(l.groups, g)
}

func (l *memoryLog) Hold(group uint64) (bolt.Place, error) {
	if hold := l.hold.Load(); hold != nil {
		if err := (*hold)(); err != nil {
			return bolt.Place{}, err
		}
	}
	return bolt.Place{Slot: group - l.first}, nil
}

// follow brings an attached directory to the end of the log.
func (l *memoryLog) follow(t *testing.T, dir string, o bolt.Options) {
	t.Helper()
	if err := l.tryToFollow(dir, o); err != nil {
		t.Fatal(err)
	}
}

func (l *memoryLog) tryToFollow(dir string, o bolt.Options) error {
	f, err := bolt.OpenFollower(dir, o)
	if err != nil {
		return err
	}

	for slot := max(f.Attachment().Place.Slot, 1); slot <= uint64(len(l.groups)); slot++ {
		if err := f.Follow(bolt.Place{Slot: slot}, l.groups[slot-1:slot], nil); err != nil {
			return errors.Join(err, f.Close())
		}
	}
	return f.Close()
}

// newLeader starts an empty store with a log.
func newLeader(t *testing.T, o bolt.Options) (*rig, *memoryLog) {
	t.Helper()
	return newLeaderIn(t, t.TempDir(), o)
}

func newLeaderIn(t *testing.T, dir string, o bolt.Options) (*rig, *memoryLog) {
	t.Helper()
	l := &memoryLog{}
	err := bolt.Attach(ctx, dir, o, "id", []byte("first tokens"), func(b *bolt.Base) (bolt.Place, error) {
		l.first, l.base = b.Group, readBase(t, b)
		return bolt.Place{}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return l.lead(t, dir, o), l
}

func (l *memoryLog) lead(t *testing.T, dir string, o bolt.Options) *rig {
	t.Helper()
	o.Replica = l
	r := newRigIn(t, dir, o)
	t.Cleanup(func() { _ = r.Close() }) // some are abandoned
	return r
}
