package bucket

import (
	"bytes"
	"context"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/btree"
)

// Memory is an in-memory [Bucket] for tests. Create one with [NewMemory].
type Memory struct {
	objects *objectMap
	via     Network
}

type objectMap struct {
	sync.Mutex
	btree.Map[string, memoryObject]
}

type memoryObject struct {
	content  []byte
	modified time.Time
}

// Request describes one method call on a [Memory] bucket, so that a [Network] can decide which fault to inject.
type Request struct {
	Method string // name of the [Bucket] method, such as "Create"
	Name   string // the object's name, or the prefix for List and AbortUploads
}

// Network is a hook that simulates network faults between a caller and a [Memory] bucket. It executes the
// request by calling do, which it may delay, repeat or skip. The error that it returns goes to the caller. For
// Create and Delete only, it may also call do after returning, to simulate a request that arrives late.
type Network func(ctx context.Context, r Request, do func() error) error

// NewMemory returns an empty bucket.
func NewMemory() *Memory {
	return &Memory{
		objects: &objectMap{},
		via:     func(_ context.Context, _ Request, do func() error) error { return do() },
	}
}

// Via returns a view of the same objects whose calls all pass through the fault injection hook n.
func (m *Memory) Via(n Network) *Memory { return &Memory{objects: m.objects, via: n} }

func (m *Memory) callWithFaultInjection(ctx context.Context, method, name string, do func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return m.via(ctx, Request{method, name}, func() error {
		m.objects.Lock()
		defer m.objects.Unlock()
		return do()
	})
}

// Create implements [Bucket].
func (m *Memory) Create(ctx context.Context, name string, content []byte) error {
	content = bytes.Clone(content)
	return m.callWithFaultInjection(ctx, "Create", name, func() error {
		if _, taken := m.objects.Get(name); taken {
			return ErrExists
		}
		m.objects.Set(name, memoryObject{content, time.Now()})
		return nil
	})
}

// Upload implements [Bucket].
func (m *Memory) Upload(ctx context.Context, name string, content io.Reader, size int64) error {
	all := make([]byte, size)
	if _, err := io.ReadFull(content, all); err != nil {
		return err
	}
	return m.callWithFaultInjection(ctx, "Upload", name, func() error {
		m.objects.Set(name, memoryObject{all, time.Now()})
		return nil
	})
}

// Get implements [Bucket].
func (m *Memory) Get(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	var content []byte
	err := m.callWithFaultInjection(ctx, "Get", name, func() error {
		object, found := m.objects.Get(name)
		if !found {
			return ErrMissing
		}
		content = object.content
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	return io.NopCloser(bytes.NewReader(content)), int64(len(content)), nil
}

// List implements [Bucket].
func (m *Memory) List(ctx context.Context, prefix, after string, limit int) (found []Entry, err error) {
	err = m.callWithFaultInjection(ctx, "List", prefix, func() error {
		found = nil
		m.objects.Ascend(max(prefix, after+"\x00"), func(name string, object memoryObject) bool {
			more := len(found) < limit && strings.HasPrefix(name, prefix)
			if more {
				found = append(found, Entry{name, int64(len(object.content)), object.modified})
			}
			return more
		})
		return nil
	})
	return found, err
}

// Delete implements [Bucket].
func (m *Memory) Delete(ctx context.Context, name string) error {
	return m.callWithFaultInjection(ctx, "Delete", name, func() error {
		m.objects.Delete(name)
		return nil
	})
}

// AbortUploads implements [Bucket]. It has nothing to remove, because in-memory uploads have no parts.
func (m *Memory) AbortUploads(ctx context.Context, prefix string, _ time.Time) error {
	return m.callWithFaultInjection(ctx, "AbortUploads", prefix, func() error { return nil })
}

// String implements [Bucket].
func (*Memory) String() string { return "memory:" }
