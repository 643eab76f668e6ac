package event

import (
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
)

const testUID = 7

// testHistory has two events that take up no offset between its batches.
var testHistory = []Event{
	{Kind: KindBatch, Number: 0, Offset: 0, Count: 3},
	{Kind: KindExpiry, Number: 1, Offset: 3, PID: 9},
	{Kind: KindTombstoneLimit, Number: 2, Offset: 3},
	{Kind: KindBatch, Number: 3, Offset: 3, Count: 2},
	{Kind: KindExpiry, Number: 4, Offset: 5, PID: 8},
}

// openHistory stores the events for testUID, and all of testHistory for the partitions on either side of it.
func openHistory(t *testing.T, events []Event) *bbolt.DB {
	t.Helper()
	var rows []row.Row
	for uid, events := range map[uint64][]Event{testUID - 1: testHistory, testUID: events, testUID + 1: testHistory} {
		for _, e := range events {
			rows = append(rows, row.Row{
				Bucket: row.InHistory, Key: row.EventKey(uid, e.Offset, e.Number), Value: e.AppendEncoded(nil),
			})
		}
	}
	db := rowtest.Open(t)
	rowtest.Update(t, db, func(tx *bbolt.Tx) error { return row.Put(tx, rows) })
	return db
}

func TestReplayStartsBetweenEventsAtOneOffset(t *testing.T) {
	t.Parallel()
	var got []uint64
	rowtest.View(t, openHistory(t, testHistory), func(tx *bbolt.Tx) error {
		return History{Tx: tx, UID: testUID}.Replay(3, 2, 4, func(e *Event) error { got = append(got, e.Number); return nil })
	})
	if want := []uint64{2, 3}; !slices.Equal(got, want) {
		t.Errorf("replayed the events %v, want %v", got, want)
	}
}

func TestReplayNoticesAnyMissingEvent(t *testing.T) {
	t.Parallel()
	for missing := range testHistory {
		db := openHistory(t, slices.Delete(slices.Clone(testHistory), missing, missing+1))
		err := db.View(func(tx *bbolt.Tx) error {
			return History{Tx: tx, UID: testUID}.Replay(0, 0, uint64(len(testHistory)), func(*Event) error { return nil })
		})
		if err == nil {
			t.Errorf("the replay succeeds without event %d", missing)
		}
	}
}

func TestBatchLookupsSkipOtherEvents(t *testing.T) {
	t.Parallel()
	rowtest.View(t, openHistory(t, testHistory), func(tx *bbolt.Tx) error {
		for offset, want := range []uint64{0, 0, 0, 3, 3} {
			if e, err := FindBatch(tx, testUID, int64(offset)); err != nil || e.Number != want {
				t.Errorf("offset %d is in event %d (%v), want %d", offset, e.Number, err, want)
			}
		}

		if e, err := FindBatch(tx, testUID, 5); err == nil {
			t.Errorf("FindBatch found the end offset in event %d, want an error", e.Number)
		}

		c := NewCursor(tx, testUID)
		for _, offset := range []int64{0, 3, 0} {
			if e, err := c.BatchAt(offset); err != nil || e.Kind != KindBatch || e.Offset != offset {
				t.Errorf("BatchAt(%d) = %+v, %v; want the batch at that offset", offset, e, err)
			}
		}

		if e, err := c.BatchAt(1); err == nil {
			t.Errorf("BatchAt(1) = event %d, want an error for an offset inside a batch", e.Number)
		}
		return nil
	})
}
