package codec

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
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

// A bufferSink collects a response that is not streamed.
type bufferSink struct{ bytes.Buffer }

func (*bufferSink) Begun() bool           { return false }
func (s *bufferSink) Push(b []byte) error { return s.Send(b) }

func (s *bufferSink) Send(b []byte) error {
	_, err := s.Write(b)
	return err
}

// The records of two batches have their offsets as values, and the odd ones have a key.
func TestPageThatStartsWithinABatch(t *testing.T) {
	t.Parallel()
	const first, perBatch, end = 100, 6, 112
	var recs store.Records
	for base := int64(first); base < end; base += perBatch {
		var b batch.Builder
		for offset := base; offset < base+perBatch; offset++ {
			key := [][]byte{nil, []byte("odd")}[offset%2]
			b.Add(&batch.Record{Key: key, Value: fmt.Append(nil, offset), ValueForm: batch.FormJSON, Timestamp: batch.NoTimestamp})
		}

		stored := store.StoredBatch{Bytes: b.Encode().Bytes}
		stored.BaseOffset, stored.LastOffset = base, base+perBatch-1
		recs.Batches = append(recs.Batches, stored)
	}

	// A page starts before its first batch if the records in between were erased.
	for from := int64(first - 2); from < first+perBatch; from++ {
		for _, q := range []Selection{{Limit: 2}, {Limit: 100}, {Limit: 3, Filter: &match.Filter{Key: []byte("odd")}}} {
			var want []string
			for offset := max(from, first); offset < end && len(want) < q.Limit; offset++ {
				if q.Filter == nil || offset%2 == 1 {
					want = append(want, fmt.Sprint(offset, "=", offset))
				}
			}

			q.MaxBytes = math.MaxInt
			if got := offsetsAndValues(t, Part{From: from, Stored: recs}, q); !slices.Equal(got, want) {
				t.Errorf("from %d with %+v: got %q, want %q", from, q, got, want)
			}
		}
	}
}

// offsetsAndValues selects and writes a page, and returns its records as OFFSET=VALUE.
func offsetsAndValues(t *testing.T, p Part, q Selection) (records []string) {
	t.Helper()
	var err error
	if p.Cut, err = CutRecords(t.Context(), &p.Stored, p.From, q, math.MaxInt); err != nil {
		t.Fatal(err)
	}

	var response bufferSink
	w := NewWriter(&response, MediaJSON, "")
	defer w.Close()
	if err := w.List(&p); err != nil {
		t.Fatal(err)
	}

	for _, m := range regexp.MustCompile(`"offset":(\d+).*?"value":(\d+)`).FindAllStringSubmatch(response.String(), -1) {
		records = append(records, m[1]+"="+m[2])
	}
	return records
}
