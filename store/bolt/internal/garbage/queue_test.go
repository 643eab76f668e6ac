package garbage

import (
	"errors"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
)

var testBuckets = []row.Bucket{row.InBatches, row.InHistory}

const rowsPerPartition = 10

// openFilled returns a file in which the partitions 1 to 3 have rows in each of testBuckets.
func openFilled(t *testing.T) *bbolt.DB {
	t.Helper()
	var rows []row.Row
	for _, b := range testBuckets {
		for i := range 3 * rowsPerPartition {
			rows = append(rows, row.Row{Bucket: b, Key: row.OffsetKey(uint64(1+i%3), int64(i))})
		}
	}
	db := rowtest.Open(t)
	rowtest.Update(t, db, func(tx *bbolt.Tx) error { return row.Put(tx, rows) })
	return db
}

func wholePartition(uid uint64) Range {
	return Range{Buckets: testBuckets, From: row.UIDKey(uid), To: row.UIDKey(uid + 1)}
}

func TestDeletionContinuesAfterRestarts(t *testing.T) {
	t.Parallel()
	db := openFilled(t)
	var q Queue
	var pending row.Changes
	q.Add(&pending, wholePartition(3))
	q.Add(&pending, wholePartition(1))
	rowtest.Update(t, db, pending.Write)

	const rowsPerPortion = 3
	portions := 0
	for ; q.Len() > 0 && portions < 100; portions++ {
		rowtest.Update(t, db, func(tx *bbolt.Tx) error {
			_, err := q.Ranges().Collect(tx, rowsPerPortion*RowOverheadBytes)
			return err
		})
		q = Queue{}
		rowtest.View(t, db, q.Load)
	}

	if want := 2*len(testBuckets)*rowsPerPartition/rowsPerPortion + 1; portions != want {
		t.Errorf("the deletion took %d portions, want %d", portions, want)
	}
	for _, b := range testBuckets {
		var left []uint64
		rowtest.Load(t, db, b, func(k, _ []byte) error { left = append(left, row.UIDOf(k)); return nil })
		if !slices.Equal(left, slices.Repeat([]uint64{2}, rowsPerPartition)) {
			t.Errorf("bucket %s has rows of the partitions %v, want all rows of partition 2 and no others", b, left)
		}
	}
}

func TestRolledBackDeletionLeavesTheQueueAlone(t *testing.T) {
	t.Parallel()
	var q Queue
	q.Add(&row.Changes{}, wholePartition(1))

	errRollBack := errors.New("roll back")
	err := openFilled(t).Update(func(tx *bbolt.Tx) error {
		if _, err := q.Ranges().Collect(tx, (rowsPerPartition+1)*RowOverheadBytes); err != nil {
			return err
		}
		return errRollBack
	})
	if !errors.Is(err, errRollBack) {
		t.Fatal(err)
	}
	if !q.Ranges().Contains(testBuckets[0], row.OffsetKey(1, 0)) {
		t.Error("the queue has lost a bucket whose rows are still in the file")
	}
}

func TestRangesAddedDuringACheckpointStay(t *testing.T) {
	t.Parallel()
	var q Queue
	var running, next row.Changes
	q.Add(&running, wholePartition(1))
	end := q.Next()
	q.Add(&next, wholePartition(2))

	if got := q.Ranges().CountSaved(&next); got != 1 {
		t.Errorf("%d ranges count as saved, want 1", got)
	}
	if q.DeletedBelow(end) {
		t.Error("the first range counts as deleted too early")
	}

	q.ReplaceFirst(1, nil)

	if !q.DeletedBelow(end) || q.Len() != 1 || q.Ranges().ByPartition()[2] == nil {
		t.Errorf("the queue has %+v, want only the second range", q.Ranges())
	}
}

func TestCollectLimitsOnlyTheRangesInDifferentPages(t *testing.T) {
	t.Parallel()
	const partitions = 2 * maxScatteredRanges
	for _, areScattered := range []bool{false, true} {
		db := rowtest.Open(t)
		size, wantLeft := 1, 0
		if areScattered {
			size, wantLeft = db.Info().PageSize/4, partitions-maxScatteredRanges
		}

		var q Queue
		var pending row.Changes
		for uid := range uint64(partitions) {
			for offset := range int64(4) {
				pending.Set(row.InBatches, row.OffsetKey(uid, offset), make([]byte, size))
			}
			q.Add(&pending, wholePartition(uid))
		}
		rowtest.Update(t, db, pending.Write)

		rowtest.Update(t, db, func(tx *bbolt.Tx) error {
			left, err := q.Ranges().Collect(tx, 1<<40)
			if len(left) != wantLeft {
				t.Errorf("with rows of %d bytes, %d ranges are left, want %d", size, len(left), wantLeft)
			}
			return err
		})
	}
}
