package bolt

import (
	"slices"

	"github.com/tidwall/btree"

	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/sequence"
)

// partitionProducers is the producer state of one partition, like Kafka's ProducerStateManager. For each
// producer it holds a sequence.State with the epoch and the last five batches. There may be a million
// producers, so frequent operations must not visit them all, and the structures contain few pointers for the
// garbage collector to follow.
type partitionProducers struct {
	producerTable
	// lru lists the live producers, longest idle first. It omits producers that have a name (like a Kafka
	// transactional ID), which are never expired or evicted.
	lru producerLRU
}

// longestIdle returns the state of the producer that has been idle longest, or nil.
func (ps *partitionProducers) longestIdle() *sequence.State {
	if ps.lru.count == 0 {
		return nil
	}
	return ps.liveState(ps.lru.list[0].id)
}

// A producerTable maps producer IDs to their state in one partition. It is the data that a producer snapshot
// saves. A clone is cheap and is unaffected by later changes, because the trees are copy-on-write and states
// are replaced instead of modified.
type producerTable struct {
	live       *btree.Map[int64, *sequence.State]   // producers that have not expired, by producer ID
	tombstones *btree.Map[int64, producerTombstone] // expired producers, by producer ID
	floor      tombstoneFloor                       // summary of the tombstones that were dropped to save memory
}

// A producerEntry is a producer ID with its sequence state.
type producerEntry struct {
	id    int64
	state *sequence.State
}

// A producerTombstone records an expired producer's last epoch, next sequence and expiry time, so that a late
// retry is not stored a second time.
type producerTombstone struct{ epoch, next, at int64 }

// A tombstoneFloor summarizes the tombstones of expired producers that were dropped to limit memory use. Any
// unknown producer whose ID is less than Below is treated as expired in the floor's epoch. Retries of its old
// batches are therefore rejected permanently, but it can continue with a higher epoch, as after any expiry.
//
// Tombstones with the lowest IDs are dropped first. Since IDs are issued in ascending order, those producers
// are usually long gone, and new producers are above the floor.
type tombstoneFloor struct {
	Below int64 `json:"below"` // exclusive upper bound of the producer IDs covered
	Epoch int64 `json:"epoch"` // the highest epoch of a dropped tombstone
	At    int64 `json:"at"`    // when tombstones were last dropped, in Unix ms
}

func newProducerTable() *producerTable {
	return &producerTable{live: &btree.Map[int64, *sequence.State]{}, tombstones: &btree.Map[int64, producerTombstone]{}}
}

func (pt *producerTable) clone() *producerTable {
	return &producerTable{live: pt.live.Copy(), tombstones: pt.tombstones.Copy(), floor: pt.floor}
}

// size returns the number of live producers plus the number of tombstones.
func (pt *producerTable) size() int { return pt.live.Len() + pt.tombstones.Len() }

// liveState returns the state of a live producer, or nil. The caller must not change it.
func (pt *producerTable) liveState(id int64) *sequence.State {
	st, _ := pt.live.Get(id)
	return st
}

// state returns a producer's sequence state. That is a tombstone if the producer has expired, and the zero
// value if it is unknown.
func (pt *producerTable) state(id int64) sequence.State {
	if st := pt.liveState(id); st != nil {
		return *st
	}
	if t, ok := pt.tombstones.Get(id); ok {
		return sequence.Tombstone(t.epoch, t.next, t.at)
	}
	if id < pt.floor.Below {
		return sequence.Tombstone(pt.floor.Epoch, 0, pt.floor.At)
	}
	return sequence.State{}
}

// apply updates the producer table and the LRU order for an event. It reports whether a previously unknown or
// expired producer has become live.
func (ps *partitionProducers) apply(e *event.Event) (becameLive bool) {
	before, after := ps.producerTable.apply(e)
	inLRU := !e.Named
	if before != nil {
		inLRU = ps.lru.remove(before.LastOffset())
	}
	if after != nil && inLRU {
		ps.lru.push(lruEntry{after.LastOffset(), e.Producer.ID})
	}
	return before == nil && after != nil
}

// apply updates the table for an appended batch, a producer expiry or a tombstone cleanup. It returns the
// affected producer's state before and after the event. Each is nil if the producer was not live at that point.
func (pt *producerTable) apply(e *event.Event) (before, after *sequence.State) {
	switch {
	case e.Kind == event.KindExpiry:
		if before, _ = pt.live.Delete(e.PID); before != nil {
			pt.tombstones.Set(e.PID, producerTombstone{epoch: before.Epoch(), next: before.NextSeq(), at: e.At})
		}
	case e.Kind == event.KindTombstoneLimit:
		pt.limitTombstones(int(e.Tombstones), e.At)
	case e.Producer != nil:
		id := e.Producer.ID
		state := pt.state(id)
		state = state.Apply(e.Attempt(), e.Offset, e.At)
		after = &state
		if before, _ = pt.live.Set(id, after); before == nil {
			pt.tombstones.Delete(id)
		}
	}
	return before, after
}

const (
	// extraDropDivisor makes a cleanup reduce the tombstones to 1/16 below their limit. Otherwise the very next
	// producer expiry would trigger another cleanup.
	extraDropDivisor = 16
	// maxPlausibleEpoch is higher than any epoch that a client reaches by counting up. Tombstones with a higher
	// epoch are not dropped, unless they fill more than half of the tombstone limit.
	//
	// Once a tombstone is dropped, every unknown producer with a lower ID must exceed its epoch to append. A
	// single huge epoch would therefore lock all of them out.
	maxPlausibleEpoch = 1_000_000
)

// limitTombstones drops the tombstones with the lowest producer IDs if there are more than limit. It raises the
// tombstoneFloor above their IDs, so that those producers still count as expired.
func (pt *producerTable) limitTombstones(limit int, at int64) {
	drop := pt.tombstones.Len() - limit
	if drop <= 0 {
		return
	}
	drop += limit / extraDropDivisor
	implausible := 0
	pt.tombstones.Scan(func(_ int64, t producerTombstone) bool {
		if t.epoch > maxPlausibleEpoch {
			implausible++
		}
		return true
	})
	var dropped []int64
	pt.tombstones.Scan(func(id int64, t producerTombstone) bool {
		if t.epoch <= maxPlausibleEpoch || implausible > limit/2 {
			dropped = append(dropped, id)
			pt.floor = tombstoneFloor{Below: max(pt.floor.Below, id+1), Epoch: max(pt.floor.Epoch, t.epoch), At: max(pt.floor.At, at)}
		}
		return len(dropped) < drop
	})
	for _, id := range dropped {
		pt.tombstones.Delete(id)
	}
}

// listLiveProducers returns up to limit live producers with IDs in the range (id, last], in ascending order.
func (pt *producerTable) listLiveProducers(id, last int64, limit int) []producerEntry {
	var out []producerEntry
	pt.live.Ascend(id+1, func(id int64, st *sequence.State) bool {
		if len(out) == limit || id > last {
			return false
		}
		out = append(out, producerEntry{id, st})
		return true
	})
	return out
}

// forEach iterates over the live and expired producers in ascending order of ID.
func (pt *producerTable) forEach(yield func(id int64, st *sequence.State) bool) {
	dead := pt.tombstones.Iter()
	more := dead.First()
	expired := func(below int64) bool {
		for ; more && dead.Key() < below; more = dead.Next() {
			t := dead.Value()
			if st := sequence.Tombstone(t.epoch, t.next, t.at); !yield(dead.Key(), &st) {
				return false
			}
		}
		return true
	}
	going := true
	pt.live.Scan(func(id int64, st *sequence.State) bool {
		going = expired(id) && yield(id, st)
		return going
	})
	if going {
		expired(sequence.Max + 1)
	}
}

// loadSnapshotChunks fills an empty table from a decoded snapshot, whose producers must be sorted by ID.
func (pt *producerTable) loadSnapshotChunks(chunks [][]producerEntry, c tombstoneFloor) {
	pt.floor = c
	live := slices.Concat(chunks...)
	live = slices.DeleteFunc(live, func(pr producerEntry) bool {
		at, expired := pr.state.Expired()
		if expired {
			pt.tombstones.Load(pr.id, producerTombstone{epoch: pr.state.Epoch(), next: pr.state.NextSeq(), at: at})
		}
		return expired
	})
	bulkLoadTree(pt.live, len(live), func(i int) (int64, *sequence.State) { return live[i].id, live[i].state })
}

// buildLRU returns the producer table together with a new LRU list for eviction. The list omits producers that
// have a name, which are never evicted.
func (pt *producerTable) buildLRU(isNamed func(id int64) bool) partitionProducers {
	idle := make([]lruEntry, 0, pt.live.Len())
	pt.live.Scan(func(id int64, st *sequence.State) bool {
		if !isNamed(id) {
			idle = append(idle, lruEntry{st.LastOffset(), id})
		}
		return true
	})
	return partitionProducers{producerTable: *pt, lru: producerLRU{list: sortByOffset(idle), count: len(idle)}}
}

// bulkLoadTree adds n sorted entries to an empty B-tree. It adds the even entries first and then the odd ones,
// because inserting all of them in order would leave the nodes half empty.
func bulkLoadTree[V any](tree *btree.Map[int64, V], n int, entry func(i int) (int64, V)) {
	for first := range 2 {
		for i := first; i < n; i += 2 {
			tree.Load(entry(i))
		}
	}
}
