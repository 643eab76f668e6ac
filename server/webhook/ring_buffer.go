package webhook

import (
	"cmp"
	"errors"
	"sync"

	"github.com/oncelog/oncelog/store"
)

// A ringBuffer keeps the most recently added values. It is safe for concurrent use.
type ringBuffer[T any] struct {
	capacity int // maximum number of values; 0 means 20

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

// newestFirst returns a copy of the buffered values, starting with the most recent.
func (r *ringBuffer[T]) newestFirst() []T {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make([]T, len(r.ring))
	for i := range out {
		out[i] = r.ring[(r.added-1-i)%len(r.ring)]
	}
	return out
}

// publicErrorDetail returns the part of a storage engine error that is safe to show to API clients.
func publicErrorDetail(err error) string {
	if e, ok := errors.AsType[*store.Error](err); ok && e.Detail != "" {
		return e.Detail
	}
	return "the server's log has the cause"
}
