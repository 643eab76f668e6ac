package letters

import (
	"sync"

	"github.com/oncelog/oncelog/store/fair"
)

// memoryBudget shares the memory for letters among the indexes, so that nobody can hide the letters of others by storing
// many of their own. It is safe for concurrent use.
//
// Each index counts for a caller, and [fair.HasRoom] keeps a reserve for the callers that have little. That alone is
// not enough: one admin usually owns all pushes, and a flood in one of their dead-letter topics would shut the others
// out of the reserve. So an index that is still small may also use the reserve, as long as the small beginnings of
// its caller's indexes together are less than what is left.
type memoryBudget struct {
	limit int64

	mu      sync.Mutex
	used    int64
	callers map[string]callerMemoryUsage
}

// callerMemoryUsage is the bytes of one caller's indexes.
type callerMemoryUsage struct {
	total       int64
	cappedTotal int64 // counts each index only up to the size at which it is no longer small
}

func (b *memoryBudget) smallIndexThreshold() int64 { return b.limit / 64 }

// tryReserve counts more bytes for an index that has some already, and reports whether there was room for them.
func (b *memoryBudget) tryReserve(caller string, indexBytes, more int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	own := b.callers[caller]
	isFair := fair.HasRoom(b.limit, b.used, own.total) || indexBytes < b.smallIndexThreshold() && fair.HasRoom(b.limit, b.used, own.cappedTotal)
	if !isFair || b.used+more > b.limit {
		return false
	}
	b.updateUsageLocked(caller, indexBytes, indexBytes+more)
	return true
}

// release frees some of the bytes that an index has.
func (b *memoryBudget) release(caller string, indexBytes, freed int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.updateUsageLocked(caller, indexBytes, indexBytes-freed)
}

func (b *memoryBudget) updateUsageLocked(caller string, from, to int64) {
	own := b.callers[caller]
	b.used += to - from
	own.total += to - from
	own.cappedTotal += min(to, b.smallIndexThreshold()) - min(from, b.smallIndexThreshold())
	if b.callers[caller] = own; own.total == 0 {
		delete(b.callers, caller)
	}
}
