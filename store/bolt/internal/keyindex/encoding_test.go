package keyindex

import (
	"reflect"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
)

func TestEntriesKeepLargeNumbers(t *testing.T) {
	t.Parallel()
	for _, n := range rowtest.LargeNumbers() {
		for _, ofRecord := range []bool{false, true} {
			stored := Range{UID: uint64(n + 2), Offset: n + 3, Count: 1}
			want := Entry{At: n, TTL: n + 1, Ranges: []Range{stored}, OfRecord: ofRecord}

			var got Entry
			err := got.Decode(want.Append(nil))
			if err != nil || got.At != want.At || got.TTL != want.TTL || !slices.Equal(got.Ranges, want.Ranges) {
				t.Errorf("decoded %+v, %v; want %+v", got, err, want)
			}
		}
	}
}

func TestSharedEntriesKeepLargeNumbers(t *testing.T) {
	t.Parallel()
	for _, n := range rowtest.LargeNumbers() {
		first, second := Hash{1}, Hash{2}
		shared := Entry{TTL: 1, Ranges: []Range{{Offset: n - 1, Count: 1}}, OfRecord: true, Following: second[:]}
		var table Table
		table.Add(first, shared.Append(nil))

		var got Entry
		if err := got.Decode(table.Get(second)); err != nil || got.Ranges[0].Offset != n {
			t.Errorf("the second key has the entry %+v, %v; want offset %d", got, err, n)
		}
	}
}

func TestSortedRunsKeepLargeNumbers(t *testing.T) {
	t.Parallel()
	db := rowtest.Open(t)
	for _, n := range rowtest.LargeNumbers() {
		want := &sortedRun{number: uint64(n), lifetime: lifetime{flushedAt: n + 1, maxTTL: n + 2}, bytes: n + 3}
		want.filter = newBloomFilter(1)
		rowtest.Update(t, db, func(tx *bbolt.Tx) error { return row.Put(tx, want.encodeHeaderAndBloomFilter()) })

		got := &sortedRun{number: serialNumberFromRowKey(want.dataRowPrefix())}
		rowtest.View(t, db, got.loadHeaderAndBloomFilter)
		if !reflect.DeepEqual(got, want) {
			t.Errorf("loaded %+v, want %+v", got, want)
		}
	}
}
