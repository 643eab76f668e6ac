package webhook

import (
	"cmp"
	"errors"
	"sync"

	"github.com/oncelog/oncelog/store"
)

// ringBuffer keeps the last few of something.
type ringBuffer[T any] struct {
	capacity int // how many; 0: 20

	mu    sync.Mutex
	ring  []T
	added int
}

func (r *ringBuffer[T]) add(v T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.ring) < cmp.Or(r.capacity, 20) {
		r.ring = append(r.ring, v)
	} else {
		r.ring[r.added%len(r.ring)] = v
	}
	r.added++
}

// newestFirst returns the newest first.
func (r *ringBuffer[T]) newestFirst() []T {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make([]T, len(r.ring))
	for i := range out {
		out[i] = r.ring[(r.added-1-i)%len(r.ring)]
	}
	return out
}

// publicErrorDetail returns what may be shown of an engine's error.
func publicErrorDetail(err error) string {
	if e, ok := errors.AsType[*store.Error](err); ok && e.Detail != "" {
		return e.Detail
	}
	return "the server's log has the cause"
}
