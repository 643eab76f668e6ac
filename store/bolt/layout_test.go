package bolt

import (
	"reflect"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/consumers"
	"github.com/oncelog/oncelog/store/bolt/internal/pid"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
	"github.com/oncelog/oncelog/store/bolt/internal/segments"
	"github.com/oncelog/oncelog/store/offsets"
)

func TestStreamRowsKeepLargeNumbers(t *testing.T) {
	t.Parallel()
	for _, n := range rowtest.LargeNumbers() {
		want := streamStateRow{revision: n, producers: n + 1, readTo: n + 2}
		var got streamStateRow
		if err := got.decode(want.encode()); err != nil || got != want {
			t.Errorf("%+v became %+v, %v", want, got, err)
		}

		epoch, seq, err := decodeEpochAndSequence(encodeEpochAndSequence(&store.Write{Epoch: n, Seq: n + 1}))
		if err != nil || epoch != n || seq != n+1 {
			t.Errorf("epoch %d and sequence %d became %d and %d, %v", n, n+1, epoch, seq, err)
		}
	}
}

func TestJSONRowsKeepLargeNumbers(t *testing.T) {
	t.Parallel()
	for _, n := range rowtest.LargeNumbers() {
		position := consumers.Position{Next: n, CommittedAt: n, Generation: n, Since: n, TTL: n}
		position.Done.Set = offsets.Of(offsets.Range{First: n + 2, Last: n + 3})

		expectRowRoundTrip(t, position)
		expectRowRoundTrip(t, topicRow{UIDs: []uint64{uint64(n)}, Version: n, CreatedAt: n, ClosedAt: n, UsedAt: n})
		expectRowRoundTrip(t, partitionRow{Earliest: n, Ended: []store.EndedHistory{{End: n}}})
		expectRowRoundTrip(t, segments.Row{CreatedAt: n, Next: n, Bytes: n, LastAt: n, Events: uint64(n)})
		expectRowRoundTrip(t, pid.NameRow{ID: n, Epoch: n})
	}
}

func expectRowRoundTrip[T any](t *testing.T, want T) {
	t.Helper()
	var got T
	if err := row.Decode(row.Encode(want), &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v became %+v, %v", want, got, err)
	}
}
