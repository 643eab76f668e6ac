package garbage

import (
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
)

func TestEachRowIsMeasuredOnceUntilItIsDeleted(t *testing.T) {
	t.Parallel()
	db := openFilled(t)
	var q Queue
	var pending row.Changes
	q.Add(&pending, Range{Buckets: testBuckets[:1], From: row.OffsetKey(1, 0), To: row.OffsetKey(1, 10)})
	q.Add(&pending, wholePartition(1)) // includes the first range
	rowtest.Update(t, db, pending.Write)

	const rowsPerPortion = 3
	var rowBytes int64
	rowtest.View(t, db, func(tx *bbolt.Tx) error {
		k, v := row.InHistory.Of(tx).Cursor().First()
		rowBytes = spaceOfRow(k, v, db.Info().PageSize)
		return nil
	})

	expectRows := func(when string, want int) {
		t.Helper()
		if got := q.Bytes(); got != int64(want)*rowBytes {
			t.Errorf("%s, the queue has %d bytes, want %d rows of %d", when, got, want, rowBytes)
		}
	}
	measure := func() {
		rowtest.View(t, db, func(tx *bbolt.Tx) error {
			q.ReplaceFirst(q.Len(), q.Ranges().Measure(tx, rowsPerPortion*RowOverheadBytes))
			return nil
		})
	}

	measure()
	expectRows("after one portion", rowsPerPortion)

	for range 20 {
		measure()
	}
	all := len(testBuckets) * rowsPerPartition
	expectRows("after all portions", all)

	rowtest.Update(t, db, func(tx *bbolt.Tx) error {
		left, err := q.Ranges().Collect(tx, 2*rowsPerPortion*RowOverheadBytes)
		q.ReplaceFirst(q.Len(), left)
		return err
	})
	expectRows("after a deletion", all-2*rowsPerPortion)
}
