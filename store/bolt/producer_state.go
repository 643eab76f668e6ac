package bolt

import (
	"slices"

	"github.com/tidwall/btree"

	"github.com/oncelog/oncelog/store/sequence"
)

// partitionProducers is what a partition knows about its producers. There may be a million of them, so nothing
// that happens often may walk over all, and there are few pointers for the garbage collector to follow.
type partitionProducers struct {
	producerTable
	// lru starts with the live producer that has been idle longest. Producers with a name are not in it,
	// because they neither expire nor make room for others.
	lru producerLRU
}

// longestIdle returns the state of the producer that has been idle longest, or nil.
func (ps *partitionProducers) longestIdle() *sequence.State {
	if ps.lru.count == 0 {
		return nil
	}
	return ps.liveState(ps.lru.list[0].id)
}

// producerTable is the part of producers that a snapshot holds. A copy is cheap and never changes: the trees are
// copied on write, and a state is replaced, not changed.
type producerTable struct {
	live       *btree.Map[int64, *sequence.State]   // by id
	tombstones *btree.Map[int64, producerTombstone] // by id
	floor      tombstoneFloor                       // stands for tombstones that were dropped
}

// producerEntry is a producer with its state.
type producerEntry struct {
	id    int64
	state *sequence.State
}

// producerTombstone is what remains of an expired producer.
type producerTombstone struct{ epoch, next, at int64 }

// tombstoneFloor stands for tombstones that were dropped to limit their number. A producer below it that is
// otherwise unknown counts as expired, with the epoch of the cut. So anything it sent before is refused
// for good, and it can continue with a higher epoch, as after any expiry. The tombstones with the lowest
// ids are dropped first. Ids are issued in rising order, so these producers are usually long gone, and
// new ones are above the cut.
type tombstoneFloor struct {
	Below int64 `json:"below"` // producer ids
	Epoch int64 `json:"epoch"` // the highest epoch of a dropped tombstone
	At    int64 `json:"at"`    // when the last ones were dropped (ms)
}

func newProducerTable() *producerTable {
	return &producerTable{live: &btree.Map[int64, *sequence.State]{}, tombstones: &btree.Map[int64, producerTombstone]{}}
}

func (pt *producerTable) clone() *producerTable {
	return &producerTable{live: pt.live.Copy(), tombstones: pt.tombstones.Copy(), floor: pt.floor}
}

// size is the number of producers that a snapshot has to hold.
func (pt *producerTable) size() int { return pt.live.Len() + pt.tombstones.Len() }

// liveState returns the state of a live producer, or nil. The caller must not change it.
func (pt *producerTable) liveState(id int64) *sequence.State {
	st, _ := pt.live.Get(id)
	return st
}

// state returns the state of a producer, also of an expired or unknown one.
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

// apply updates the state with an event. It reports whether a producer has become live.
func (ps *partitionProducers) apply(e *partitionEvent) (becameLive bool) {
	before, after := ps.producerTable.apply(e)
	inLRU := !e.named
	if before != nil {
		inLRU = ps.lru.remove(before.LastOffset())
	}
	if after != nil && inLRU {
		ps.lru.push(lruEntry{after.LastOffset(), e.producer.ID})
	}
	return before == nil && after != nil
}

// apply updates the state with an event. It returns the states of its producer before and after it, each
// nil if the producer was not live.
func (pt *producerTable) apply(e *partitionEvent) (before, after *sequence.State) {
	switch {
	case e.kind == eventExpiry:
		if before, _ = pt.live.Delete(e.pid); before != nil {
			pt.tombstones.Set(e.pid, producerTombstone{epoch: before.Epoch(), next: before.NextSeq(), at: e.at})
		}
	case e.kind == eventTombstoneLimit:
		pt.limitTombstones(int(e.tombstones), e.at)
	case e.producer != nil:
		id := e.producer.ID
		state := pt.state(id)
		state = state.Apply(e.toSequenceAttempt(), e.offset, e.at)
		after = &state
		if before, _ = pt.live.Set(id, after); before == nil {
			pt.tombstones.Delete(id)
		}
	}
	return before, after
}

const (
	// extraDropDivisor is the extra share of the limit that is dropped at once, so that not every expiry has to
	// drop tombstones.
	extraDropDivisor = 16
	// maxPlausibleEpoch is an epoch that no client reaches by counting up. Tombstones above it stay, up to
	// half of the limit, because a cut with such an epoch would shut out all producers below it.
	maxPlausibleEpoch = 1_000_000
)

// limitTombstones drops tombstones if there are more than most.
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

// listLiveAfter returns the live producers with ids above id, up to last, in order, at most limit.
func (pt *producerTable) listLiveAfter(id, last int64, limit int) []producerEntry {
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

// forEach iterates over live and expired producers in the order of their ids.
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

// loadSnapshotChunks fills it with the contents of a snapshot, in the order of their ids.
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

// withLRU returns what the partition knows, together with the order in which its producers became idle.
func (pt *producerTable) withLRU(isNamed func(id int64) bool) partitionProducers {
	idle := make([]lruEntry, 0, pt.live.Len())
	pt.live.Scan(func(id int64, st *sequence.State) bool {
		if !isNamed(id) {
			idle = append(idle, lruEntry{st.LastOffset(), id})
		}
		return true
	})
	return partitionProducers{producerTable: *pt, lru: producerLRU{list: sortByOffset(idle), count: len(idle)}}
}

// bulkLoadTree adds sorted entries to an empty tree. It adds every other one first, because the nodes would stay
// half empty if all came in order.
func bulkLoadTree[V any](tree *btree.Map[int64, V], n int, entry func(i int) (int64, V)) {
	for first := range 2 {
		for i := first; i < n; i += 2 {
			tree.Load(entry(i))
		}
	}
}
