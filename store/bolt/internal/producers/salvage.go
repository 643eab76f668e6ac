package producers

import (
	"github.com/oncelog/oncelog/store/sequence"
)

// These methods let a repair build a partition's producer state from an incomplete history.

// LiveIDs returns the IDs of the live producers, in ascending order.
func (t *Table) LiveIDs() []int64 { return t.live.Keys() }

// FirstUnknownID returns an ID above all that the table knows of.
func (t *Table) FirstUnknownID() int64 {
	live, _, _ := t.live.Max()
	expired, _, _ := t.tombstones.Max()
	return max(live+1, expired+1, t.floor.Below)
}

// ExpireAllBelow moves the producers below an ID under the floor, except those that keep accepts. That includes the
// producers that the table does not know. Their retries are then refused, with an unknown outcome.
func (t *Table) ExpireAllBelow(below, at int64, keep func(id int64) bool) {
	t.floor.Below, t.floor.At = max(t.floor.Below, below), max(t.floor.At, at)
	t.clone().forEach(func(id int64, st *sequence.State) bool {
		if keep(id) {
			return true
		}

		t.live.Delete(id)
		if st.Epoch() > maxPlausibleEpoch {
			t.tombstones.Set(id, tombstone{epoch: st.Epoch(), next: st.NextSeq(), at: at})
		} else {
			t.tombstones.Delete(id)
			t.floor.Epoch = max(t.floor.Epoch, st.Epoch())
		}
		return true
	})
}

// HiddenSnapshot returns an unsaved snapshot of the table that clients do not see.
func (t *Table) HiddenSnapshot(offset int64, events uint64, at int64) Snapshot {
	meta := Meta{CreatedAt: at, Events: events, Producers: t.live.Len(), Floor: t.floor}
	return Snapshot{Offset: offset, Meta: meta, unsaved: t.clone()}
}
