package letters

import (
	"sync"

	"github.com/oncelog/oncelog/store/fair"
)

// budget shares the memory for letters among the indexes, so that nobody can hide the letters of others by storing
// many of their own. It is safe for concurrent use.
//
// Each index counts for a caller, and [fair.HasRoom] keeps a reserve for the callers that have little. That alone is
// not enough: one admin usually owns all pushes, and a flood in one of their dead-letter topics would shut the others
// out of the reserve. So an index that is still small may also use the reserve, as long as the small beginnings of
// its caller's indexes together are less than what is left.
type budget struct {
	limit int64

	mu      sync.Mutex
	used    int64
	callers map[string]usage
}

// usage is the bytes of one caller's indexes.
type usage struct {
	all        int64
	beginnings int64 // counts each index only up to the size at which it is no longer small
}

func (b *budget) small() int64 { return b.limit / 64 }

// take counts more bytes for an index that has some already, and reports whether there was room for them.
func (b *budget) take(caller string, has, more int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	own := b.callers[caller]
	isFair := fair.HasRoom(b.limit, b.used, own.all) || has < b.small() && fair.HasRoom(b.limit, b.used, own.beginnings)
	if !isFair || b.used+more > b.limit {
		return false
	}
	b.resize(caller, has, has+more)
	return true
}

// giveBack frees some of the bytes that an index has.
func (b *budget) giveBack(caller string, has, freed int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.resize(caller, has, has-freed)
}

func (b *budget) resize(caller string, from, to int64) {
	own := b.callers[caller]
	b.used += to - from
	own.all += to - from
	own.beginnings += min(to, b.small()) - min(from, b.small())
	if b.callers[caller] = own; own.all == 0 {
		delete(b.callers, caller)
	}
}
