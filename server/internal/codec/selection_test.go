package codec

import (
	"bytes"
	"context"
	"errors"
	"math"
	"testing"

	"github.com/oncelog/oncelog/server/internal/match"
	"github.com/oncelog/oncelog/server/search"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// A search notices the end of its request inside one large record, and does not take that record for searched.
func TestSearchEndsInsideARecord(t *testing.T) {
	t.Parallel()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	var b batch.Builder
	b.Add(&batch.Record{
		Value: append(bytes.Repeat([]byte("&"), 1<<20), "a=b"...), ValueForm: batch.FormText, Timestamp: batch.NoTimestamp,
	})
	recs := store.Records{Batches: []store.StoredBatch{{Bytes: b.Encode().Bytes}}}
	var where match.Filter
	if err := where.Where("body:/a", "b"); err != nil {
		t.Fatal(err)
	}

	for _, f := range []*match.Filter{&where, {Contains: search.New("a=b")}} {
		q := Selection{Filter: f, Limit: 1, MaxBytes: 1}
		if c, err := CutRecords(t.Context(), &recs, 0, q, math.MaxInt); err != nil || c.Records != 1 {
			t.Errorf("CutRecords found %d records (%v), want 1", c.Records, err)
		}
		if c, err := CutRecords(ended, &recs, 0, q, math.MaxInt); !errors.Is(err, context.Canceled) || c.Searched > 0 {
			t.Errorf("after the cancellation, CutRecords searched %d records (%v), want 0 and context.Canceled",
				c.Searched, err)
		}
	}
}

// A search notices the end of its request after some bytes, whether its records are few and large or many and empty.
func TestSearchEndsWithItsRequest(t *testing.T) {
	t.Parallel()
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	for size, count := range map[int]int{100_000: 10, 0: 10_000} {
		var b batch.Builder
		for range count {
			b.Add(&batch.Record{Value: bytes.Repeat([]byte("x"), size), ValueForm: batch.FormText, Timestamp: batch.NoTimestamp})
		}

		stored := store.StoredBatch{Bytes: b.Encode().Bytes}
		stored.LastOffset = int64(count - 1)
		recs := store.Records{Batches: []store.StoredBatch{stored}}
		q := Selection{Filter: &match.Filter{Key: []byte("k")}, Limit: 1, MaxBytes: 1}
		if c, err := CutRecords(t.Context(), &recs, 0, q, math.MaxInt); err != nil || c.Searched != count {
			t.Errorf("CutRecords searched %d of %d records (%v), want all", c.Searched, count, err)
		}
		if c, err := CutRecords(ended, &recs, 0, q, math.MaxInt); !errors.Is(err, context.Canceled) || c.Searched > count/4 {
			t.Errorf("after the cancellation, searched %d of %d records (%v), want at most a quarter and context.Canceled",
				c.Searched, count, err)
		}
	}
}
