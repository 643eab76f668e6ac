package letters

import (
	"sync"

	"github.com/oncelog/oncelog/store/fair"
)

// A memoryBudget divides memory fairly among the dead-letter indexes, so that one user cannot crowd out other
// users' dead letters by writing many of their own. It is safe for concurrent use.
//
// Each index is charged to a caller (a principal), and [fair.HasRoom] keeps a reserve for callers that use
// little memory. That alone is not enough: one admin usually owns all pushes, so a flood in one dead-letter
// topic would deny the reserve to the admin's other topics. A small index may therefore also use the reserve,
// as long as its caller's cappedTotal is less than the free memory.
type memoryBudget struct {
	limit int64

	mu      sync.Mutex
	used    int64
	callers map[string]callerMemoryUsage
}

// callerMemoryUsage is the number of bytes used by the dead-letter indexes of one principal.
type callerMemoryUsage struct {
	total       int64
	cappedTotal int64 // sum of the index sizes, each capped at smallIndexThreshold
}

func (b *memoryBudget) smallIndexThreshold() int64 { return b.limit / 64 }

// tryReserve reserves more bytes for an index that currently uses indexBytes. It returns false if that would
// exceed the total limit or the caller's fair share.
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

// release returns freed bytes to the budget, from an index that used indexBytes until now.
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
