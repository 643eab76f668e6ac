package bolt

import (
	"slices"

	"github.com/tidwall/btree"

	"github.com/oncelog/oncelog/store/sequence"
)

// producers is what a partition knows about its producers. There may be a million of them, so nothing
// that happens often may walk over all, and there are few pointers for the garbage collector to follow.
type producers struct {
	known
	// idle starts with the live producer that has been idle longest. Producers with a name are not in it,
	// because they neither expire nor make room for others.
	idle arrivals
}

// idlest returns the state of the producer that has been idle longest, or nil.
func (ps *producers) idlest() *sequence.State {
	if ps.idle.count == 0 {
		return nil
	}
	return ps.get(ps.idle.list[0].id)
}

// known is the part of producers that a snapshot holds. A copy is cheap and never changes: the trees are
// copied on write, and a state is replaced, not changed.
type known struct {
	live *btree.Map[int64, *sequence.State] // by id
	dead *btree.Map[int64, tombstone]       // by id
	cut  cut                                // stands for tombstones that were dropped
}

// producer is a producer with its state.
type producer struct {
	id    int64
	state *sequence.State
}

// tombstone is what remains of an expired producer.
type tombstone struct{ epoch, next, at int64 }

// cut stands for tombstones that were dropped to limit their number. A producer below it that is
// otherwise unknown counts as expired, with the epoch of the cut. So anything it sent before is refused
// for good, and it can continue with a higher epoch, as after any expiry. The tombstones with the lowest
// ids are dropped first. Ids are issued in rising order, so these producers are usually long gone, and
// new ones are above the cut.
type cut struct {
	Below int64 `json:"below"` // producer ids
	Epoch int64 `json:"epoch"` // the highest epoch of a dropped tombstone
	At    int64 `json:"at"`    // when the last ones were dropped (ms)
}

func newKnown() *known {
	return &known{live: &btree.Map[int64, *sequence.State]{}, dead: &btree.Map[int64, tombstone]{}}
}

func (k *known) copy() *known {
	return &known{live: k.live.Copy(), dead: k.dead.Copy(), cut: k.cut}
}

// size is the number of producers that a snapshot has to hold.
func (k *known) size() int { return k.live.Len() + k.dead.Len() }

// get returns the state of a live producer, or nil. The caller must not change it.
func (k *known) get(id int64) *sequence.State {
	st, _ := k.live.Get(id)
	return st
}

// state returns the state of a producer, also of an expired or unknown one.
func (k *known) state(id int64) sequence.State {
	if st := k.get(id); st != nil {
		return *st
	}
	if t, ok := k.dead.Get(id); ok {
		return sequence.Tombstone(t.epoch, t.next, t.at)
	}
	if id < k.cut.Below {
		return sequence.Tombstone(k.cut.Epoch, 0, k.cut.At)
	}
	return sequence.State{}
}

// apply updates the state with an event. It reports whether a producer has become live.
func (ps *producers) apply(e *event) (arrived bool) {
	before, after := ps.known.apply(e)
	isIdle := !e.named
	if before != nil {
		isIdle = ps.idle.remove(before.LastOffset())
	}
	if after != nil && isIdle {
		ps.idle.push(arrival{after.LastOffset(), e.producer.ID})
	}
	return before == nil && after != nil
}

// apply updates the state with an event. It returns the states of its producer before and after it, each
// nil if the producer was not live.
func (k *known) apply(e *event) (before, after *sequence.State) {
	switch {
	case e.kind == eventExpiry:
		if before, _ = k.live.Delete(e.pid); before != nil {
			k.dead.Set(e.pid, tombstone{epoch: before.Epoch(), next: before.NextSeq(), at: e.at})
		}
	case e.kind == eventLimit:
		k.limit(int(e.tombstones), e.at)
	case e.producer != nil:
		id := e.producer.ID
		state := k.state(id)
		state = state.Apply(e.attempt(), e.offset, e.at)
		after = &state
		if before, _ = k.live.Set(id, after); before == nil {
			k.dead.Delete(id)
		}
	}
	return before, after
}

const (
	// cutShare is the extra share of the limit that is dropped at once, so that not every expiry has to
	// drop tombstones.
	cutShare = 16
	// strangeEpoch is an epoch that no client reaches by counting up. Tombstones above it stay, up to
	// half of the limit, because a cut with such an epoch would shut out all producers below it.
	strangeEpoch = 1_000_000
)

// limit drops tombstones if there are more than most.
func (k *known) limit(most int, at int64) {
	drop := k.dead.Len() - most
	if drop <= 0 {
		return
	}
	drop += most / cutShare
	strange := 0
	k.dead.Scan(func(_ int64, t tombstone) bool {
		if t.epoch > strangeEpoch {
			strange++
		}
		return true
	})
	var dropped []int64
	k.dead.Scan(func(id int64, t tombstone) bool {
		if t.epoch <= strangeEpoch || strange > most/2 {
			dropped = append(dropped, id)
			k.cut = cut{Below: max(k.cut.Below, id+1), Epoch: max(k.cut.Epoch, t.epoch), At: max(k.cut.At, at)}
		}
		return len(dropped) < drop
	})
	for _, id := range dropped {
		k.dead.Delete(id)
	}
}

// after returns the live producers with ids above id, up to last, in order, at most limit.
func (k *known) after(id, last int64, limit int) []producer {
	var out []producer
	k.live.Ascend(id+1, func(id int64, st *sequence.State) bool {
		if len(out) == limit || id > last {
			return false
		}
		out = append(out, producer{id, st})
		return true
	})
	return out
}

// all iterates over live and expired producers in the order of their ids.
func (k *known) all(yield func(id int64, st *sequence.State) bool) {
	dead := k.dead.Iter()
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
	k.live.Scan(func(id int64, st *sequence.State) bool {
		going = expired(id) && yield(id, st)
		return going
	})
	if going {
		expired(sequence.Max + 1)
	}
}

// load fills it with the contents of a snapshot, in the order of their ids.
func (k *known) load(chunks [][]producer, c cut) {
	k.cut = c
	live := slices.Concat(chunks...)
	live = slices.DeleteFunc(live, func(pr producer) bool {
		at, expired := pr.state.Expired()
		if expired {
			k.dead.Load(pr.id, tombstone{epoch: pr.state.Epoch(), next: pr.state.NextSeq(), at: at})
		}
		return expired
	})
	fill(k.live, len(live), func(i int) (int64, *sequence.State) { return live[i].id, live[i].state })
}

// index returns what the partition knows, together with the order in which its producers became idle.
func (k *known) index(isNamed func(id int64) bool) producers {
	idle := make([]arrival, 0, k.live.Len())
	k.live.Scan(func(id int64, st *sequence.State) bool {
		if !isNamed(id) {
			idle = append(idle, arrival{st.LastOffset(), id})
		}
		return true
	})
	return producers{known: *k, idle: arrivals{list: sortByOffset(idle), count: len(idle)}}
}

// fill adds sorted entries to an empty tree. It adds every other one first, because the nodes would stay
// half empty if all came in order.
func fill[V any](tree *btree.Map[int64, V], n int, entry func(i int) (int64, V)) {
	for first := range 2 {
		for i := first; i < n; i += 2 {
			tree.Load(entry(i))
		}
	}
}
