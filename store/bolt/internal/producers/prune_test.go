package producers

import (
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
)

func (p *testPartition) addSegmentOfOneBatch() {
	p.appendBatch(1, 1, false)
	p.takeSnapshot(store.SnapshotRoll)
	p.checkpoint(false, func() {})
}

func TestHistoryCoversAtMostTwiceTheRetention(t *testing.T) {
	t.Parallel()
	for _, retained := range []int{maxListedSnapshots / 2, 3 * maxListedSnapshots} {
		p := newTestPartition(t)
		for segment := range 5 * retained {
			p.firstOffset = int64(max(0, segment+1-retained))
			p.addSegmentOfOneBatch()
			if segment%7 == 0 {
				p.restart()
			}

			rowtest.View(t, p.db, func(tx *bbolt.Tx) error {
				if events := row.InHistory.Of(tx).Stats().KeyN; events > 2*retained {
					t.Fatalf("the history has %d events, want at most twice the %d retained", events, retained)
				}
				return nil
			})
		}
		p.expectStateOfFullReplay()
	}
}

func TestTheNextBaseIsNotListedAgain(t *testing.T) {
	t.Parallel()
	p := newTestPartition(t)
	for range 2 * maxListedSnapshots {
		p.addSegmentOfOneBatch()
	}

	p.snapshots.Hide(p.output(), p.endOffset)

	if listed := p.snapshots.Listed(0); len(listed) != maxListedSnapshots-1 {
		t.Errorf("after a deletion, %d snapshots are listed, from offset %d; want %d",
			len(listed), listed[0].Offset, maxListedSnapshots-1)
	}
}

// An expiry changes the producer state but not the offset, so two snapshots can share an offset and its metadata row.
// Only the later one can be loaded again, so only that one can be kept as the next base.
func TestTheNextBaseIsTheLastSnapshotAtItsOffset(t *testing.T) {
	t.Parallel()
	p := newTestPartition(t)
	p.appendBatch(2, 1, false)
	p.takeSnapshot(store.SnapshotRoll)
	p.checkpoint(false, func() {})
	p.commit(event.Event{Kind: event.KindExpiry, PID: 2})
	p.takeSnapshot(store.SnapshotRoll)
	p.checkpoint(false, func() {})

	for range 2 * maxListedSnapshots {
		p.addSegmentOfOneBatch()
	}
	if oldest := p.snapshots.All()[0]; oldest.Offset != 1 || oldest.Events != 2 {
		t.Errorf("the oldest snapshot is at offset %d after %d events, want offset 1 after 2", oldest.Offset, oldest.Events)
	}

	p.firstOffset = 1 // retention makes it the base
	p.checkpoint(false, func() {})
	if damaged := p.restart(); len(damaged) > 0 {
		t.Errorf("recovery cannot use the snapshots at the offsets %v", damaged)
	}
	p.expectStateOfFullReplay()
}

// Without it, recovery after a full disk would have to replay the whole history.
func TestTheLatestSavedSnapshotStaysUntilANewerOneIsSaved(t *testing.T) {
	t.Parallel()
	p := newTestPartition(t)
	for _, diskFull := range []bool{false, false, true} {
		p.appendBatch(1, 1, false)
		p.takeSnapshot("") // clients cannot list it, which would keep it too
		p.checkpoint(diskFull, func() {})
	}

	all := p.snapshots.All()
	if latest := all[len(all)-1]; latest.Offset != 2 {
		t.Errorf("the latest snapshot is at offset %d, want 2", latest.Offset)
	}
}
