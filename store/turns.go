package store

import (
	"runtime"
	"sync"
	"weak"

	"golang.org/x/sync/semaphore"
)

// Turns limits what each of many may have at once, such as each principal. It forgets the semaphores that nobody
// uses, so clients may choose the keys. The zero value is ready to use.
//
// Deprecated: Use [github.com/oncelog/oncelog/store/fair.Gate], which also keeps a limit for all together.
type Turns[K comparable] struct {
	semaphores sync.Map // K → weak.Pointer[semaphore.Weighted]
}

// Of returns the semaphore of a key; keep it to release it. most is its size, always the same for one key.
func (t *Turns[K]) Of(key K, size int64) *semaphore.Weighted {
	for {
		if found, ok := t.semaphores.Load(key); ok {
			if s := found.(weak.Pointer[semaphore.Weighted]).Value(); s != nil { //nolint:errcheck,forcetypeassert // nothing else is put there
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
