package store

import (
	"runtime"
	"sync"
	"weak"

	"golang.org/x/sync/semaphore"
)

// Turns holds one semaphore per key, for example to limit the concurrency of each principal. Unreferenced
// semaphores are garbage collected, so client-chosen keys cannot leak memory. The zero value is ready to use.
//
// Deprecated: Use [github.com/oncelog/oncelog/store/fair.Gate], which also enforces a limit across all keys.
type Turns[K comparable] struct {
	semaphores sync.Map // maps each key to a weak pointer to its semaphore.Weighted
}

// Of returns the semaphore for key, creating it if necessary. size must be the same in every call for one key.
// The caller must keep the returned pointer until it has released the semaphore.
func (t *Turns[K]) Of(key K, size int64) *semaphore.Weighted {
	for {
		if found, ok := t.semaphores.Load(key); ok {
			pointer := found.(weak.Pointer[semaphore.Weighted]) //nolint:errcheck // the map holds only this type
			if s := pointer.Value(); s != nil {
				return s
			}
			t.semaphores.CompareAndDelete(key, found)
		}

		s := semaphore.NewWeighted(size)
		if entry, taken := t.semaphores.LoadOrStore(key, weak.Make(s)); !taken {
			runtime.AddCleanup(s, func(key K) { t.semaphores.CompareAndDelete(key, entry) }, key)
			return s
		}
	}
}
