package producers

import (
	"errors"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/garbage"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
	"github.com/oncelog/oncelog/store/sequence"
)

const testUID = 1

func isNamed(id int64) bool { return id%5 == 0 }

// A testPartition drives a State and its Snapshots as the store does, on a real bbolt file.
type testPartition struct {
	t  *testing.T
	db *bbolt.DB

	// These fields stand for the write-ahead log and the segments, so they survive a restart.
	events           []event.Event // the whole history
	savedEvents      int           // how many of the events a checkpoint has written
	endOffset        int64
	firstOffset      int64
	savedFirstOffset int64

	state     State
	snapshots Snapshots
	pending   row.Changes
	garbage   garbage.Queue
}

func newTestPartition(t *testing.T) *testPartition {
	t.Helper()
	return &testPartition{t: t, db: rowtest.Open(t), state: NewState()}
}

func (p *testPartition) output() Output {
	return Output{UID: testUID, Rows: &p.pending, Garbage: &p.garbage}
}

func (p *testPartition) commit(e event.Event) {
	e.Number, e.Offset, e.At = uint64(len(p.events)), p.endOffset, int64(1000+len(p.events))
	p.events, p.endOffset = append(p.events, e), e.NextOffset()
	p.state.Apply(&e)
}

// appendBatch commits a producer's next batch. A producer that has expired always starts a new epoch.
func (p *testPartition) appendBatch(id int64, count int32, newEpoch bool) {
	st := p.state.Get(id)
	seq := &store.ProducerSeq{ID: id, Epoch: st.Epoch(), BaseSeq: st.NextSeq()}
	if st.Exists() && (newEpoch || !st.Live()) {
		seq.Epoch++
		if !isNamed(id) { // only a named producer continues its sequence in a new epoch
			seq.BaseSeq = 0
		}
	}

	e := event.Event{
		Kind: event.KindBatch, Count: count, Producer: seq, Named: isNamed(id),
		Digest: sequence.Digest{byte(len(p.events))},
	}
	if v := sequence.Check(&st, e.Attempt()); v.Kind != sequence.Append {
		p.t.Fatalf("the batch %+v would be refused: %v", seq, v.Kind)
	}
	p.commit(e)
}

func (p *testPartition) takeSnapshot(reason store.SnapshotReason) {
	p.snapshots.Take(p.output(), &p.state, p.endOffset, uint64(len(p.events)), reason, 1)
}

// checkpoint writes everything that was committed before the call, and deletes all garbage. It calls meanwhile at
// the point where the store's commit loop continues. If diskFull is set, the new snapshots do not fit.
func (p *testPartition) checkpoint(diskFull bool, meanwhile func()) {
	p.snapshots.Prune(p.output(), p.firstOffset)
	unsaved := slices.DeleteFunc(slices.Clone(p.snapshots.All()), func(sn Snapshot) bool { return sn.Saved() })
	changes, obsolete := p.pending, slices.Clone(p.garbage.Ranges())
	var rows []row.Row
	for _, e := range p.events[p.savedEvents:] {
		rows = append(rows, row.Row{
			Bucket: row.InHistory, Key: row.EventKey(testUID, e.Offset, e.Number), Value: e.AppendEncoded(nil),
		})
	}
	p.pending, p.savedEvents, p.savedFirstOffset = row.Changes{}, len(p.events), p.firstOffset

	meanwhile()

	for i := range unsaved {
		sn := &unsaved[i]
		if diskFull {
			p.snapshots.Discard(sn)
			continue
		}

		err := sn.Encode(testUID, func(key, value []byte) error {
			rows = append(rows, row.Row{Bucket: row.InChunks, Key: key, Value: value})
			return nil
		})
		if err != nil {
			p.t.Fatal(err)
		}

		key := row.OffsetKey(testUID, sn.Offset)
		rows = append(rows, row.Row{Bucket: row.InSnapshots, Key: key, Value: row.Encode(sn.Meta)})
		p.snapshots.MarkSaved(p.output(), sn)
	}

	rowtest.Update(p.t, p.db, func(tx *bbolt.Tx) error {
		errWrite := errors.Join(changes.Write(tx), row.Put(tx, rows))
		left, err := obsolete.Collect(tx, 1<<40)
		p.garbage.ReplaceFirst(len(obsolete), left)
		return errors.Join(errWrite, err)
	})
}

// restart forgets all state in memory, and recovers it from the file and the write-ahead log. It returns the
// offsets of the snapshots that recovery could not use.
func (p *testPartition) restart() (damaged []int64) {
	p.snapshots, p.pending, p.garbage = Snapshots{}, row.Changes{}, garbage.Queue{}
	rowtest.View(p.t, p.db, p.garbage.Load)
	rowtest.Load(p.t, p.db, row.InSnapshots, func(k, v []byte) error { return p.snapshots.Load(row.OffsetOf(k), v) })

	rowtest.View(p.t, p.db, func(tx *bbolt.Tx) error {
		warn := func(offset int64, _ error) { damaged = append(damaged, offset) }
		recovered, err := p.snapshots.Recover(historyIn(tx), p.savedFirstOffset, uint64(p.savedEvents), warn)
		if err == nil {
			p.state = RestoreState(recovered.Table, isNamed)
		}
		return err
	})

	for _, e := range p.events[p.savedEvents:] {
		p.state.Apply(&e)
	}
	return damaged
}

func historyIn(tx *bbolt.Tx) event.History { return event.History{Tx: tx, UID: testUID} }
