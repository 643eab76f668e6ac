package letters

import (
	"sync"

	"github.com/oncelog/oncelog/store/fair"
)

// A memoryBudget divides memory fairly among the dead-letter indexes, so that one user cannot crowd out other
// users' dead letters by writing many of their own. It is safe for concurrent use.
//
// Each index is charged to a principal, and [fair.HasRoom] keeps a reserve for principals that use little
// memory. However, one admin often owns all the indexes, so a flood in one dead-letter topic would lock the
// others out of the reserve. When a small index asks for memory, its owner's large indexes are therefore
// counted as if they were small too.
type memoryBudget struct {
	limit int64

	mu               sync.Mutex
	used             int64
	usageByPrincipal map[string]principalMemoryUsage
}

// principalMemoryUsage is the number of bytes used by the dead-letter indexes of one principal.
type principalMemoryUsage struct {
	total       int64
	cappedTotal int64 // total bytes, counting at most maxSmallIndexBytes for each index
}

func (b *memoryBudget) maxSmallIndexBytes() int64 { return b.limit / 64 }

// tryReserve reserves extraBytes for a dead-letter index that currently uses indexBytes. It returns false if
// that would exceed the total limit, or if the principal has used up its fair share.
func (b *memoryBudget) tryReserve(principal string, indexBytes, extraBytes int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	own := b.usageByPrincipal[principal]
	isFair := fair.HasRoom(b.limit, b.used, own.total) ||
		indexBytes < b.maxSmallIndexBytes() && fair.HasRoom(b.limit, b.used, own.cappedTotal)
	if !isFair || b.used+extraBytes > b.limit {
		return false
	}
	b.updateUsageLocked(principal, indexBytes, indexBytes+extraBytes)
	return true
}

// release returns freed bytes to the budget. indexBytes is the size of the dead-letter index before it freed
// them.
func (b *memoryBudget) release(principal string, indexBytes, freed int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.updateUsageLocked(principal, indexBytes, indexBytes-freed)
}

func (b *memoryBudget) updateUsageLocked(principal string, oldBytes, newBytes int64) {
	own := b.usageByPrincipal[principal]
	b.used += newBytes - oldBytes
	own.total += newBytes - oldBytes
	own.cappedTotal += min(newBytes, b.maxSmallIndexBytes()) - min(oldBytes, b.maxSmallIndexBytes())
	b.usageByPrincipal[principal] = own
	if own.total == 0 {
		delete(b.usageByPrincipal, principal)
	}
}
