package producers

import (
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
)

func TestSnapshotsKeepLargeNumbers(t *testing.T) {
	t.Parallel()
	db := rowtest.Open(t)
	for _, n := range rowtest.LargeNumbers() {
		live, expired, uid := n, n+1, uint64(n+2)
		want := newTable()
		for _, id := range []int64{live, expired} {
			producer := &store.ProducerSeq{ID: id, Epoch: n + 3, BaseSeq: n + 4}
			want.Apply(&event.Event{Kind: event.KindBatch, Offset: n + 5, At: n + 6, Count: 1, Producer: producer})
		}
		want.Apply(&event.Event{Kind: event.KindExpiry, At: n + 7, PID: expired})

		snapshot := Snapshot{Meta: Meta{Events: uint64(n + 8)}, unsaved: want}
		rowtest.Update(t, db, func(tx *bbolt.Tx) error {
			return snapshot.Encode(uid, func(k, v []byte) error { return row.InChunks.Of(tx).Put(k, row.Seal(k, v)) })
		})
		got := newTable()
		rowtest.View(t, db, func(tx *bbolt.Tx) error {
			chunks, err := loadSnapshot(tx, uid, &snapshot)
			got.loadSnapshotChunks(chunks, Floor{})
			return err
		})

		for _, id := range []int64{live, expired} {
			if state := got.Get(id); state != want.Get(id) || state.NextSeq() != n+5 {
				t.Errorf("producer %d is %+v, want %+v with the next sequence %d", id, state, want.Get(id), n+5)
			}
		}
	}
}
