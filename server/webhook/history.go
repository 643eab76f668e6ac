package webhook

import (
	"cmp"
	"errors"
	"sync"

	"github.com/oncelog/oncelog/store"
)

// recent keeps the last few of something.
type recent[T any] struct {
	keep int // how many; 0: 20

	mu    sync.Mutex
	ring  []T
	added int
}

func (r *recent[T]) add(v T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.ring) < cmp.Or(r.keep, 20) {
		r.ring = append(r.ring, v)
	} else {
		r.ring[r.added%len(r.ring)] = v
	}
	r.added++
}

// list returns the newest first.
func (r *recent[T]) list() []T {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make([]T, len(r.ring))
	for i := range out {
		out[i] = r.ring[(r.added-1-i)%len(r.ring)]
	}
	return out
}

// detailOf returns what may be shown of an engine's error.
func detailOf(err error) string {
	if e, ok := errors.AsType[*store.Error](err); ok && e.Detail != "" {
		return e.Detail
	}
	return "the server's log has the cause"
}
