package records

import (
	"reflect"
	"testing"

	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
)

func TestPacksKeepLargeNumbers(t *testing.T) {
	t.Parallel()
	var b batch.Builder
	b.Add(&batch.Record{Value: []byte("a"), Timestamp: batch.NoTimestamp})

	for _, n := range rowtest.LargeNumbers() {
		var run Run
		run.Add([]Part{{Span{n - 1, n}, b.Encode().Bytes}, {Span{n, n + 1}, b.Encode().Bytes}})

		pack, err := decompressPack(1, run.First, run.Pack())
		if err != nil || pack.Span != (Span{n - 1, n + 1}) {
			t.Errorf("got the pack %+v, %v; want the span %v", pack, err, Span{n - 1, n + 1})
		}
	}
}

// FuzzPack wraps any contents in a valid frame. An accepted pack must have its parts in order, and cutting it must not
// panic.
func FuzzPack(f *testing.F) {
	var b batch.Builder
	for _, v := range []string{"a", "b", "c"} {
		b.Add(&batch.Record{Value: []byte(v), Timestamp: batch.NoTimestamp})
	}

	var r Run
	r.Add([]Part{{Span{0, 3}, b.Encode().Bytes}, {Span{5, 8}, b.Encode().Bytes}})
	f.Add(r.contents)
	f.Add(r.contents[:30])

	f.Fuzz(func(t *testing.T, contents []byte) {
		p, err := decompressPack(1, 0, (&Run{contents: contents}).Pack())
		if err != nil {
			return
		}

		left, _ := Holes{}.With(Span{1, 2}).With(Span{5, 6}).Cut(p.Parts)
		for _, parts := range [][]Part{p.Parts, left} {
			end := int64(0)
			for _, part := range parts {
				if part.From < end || part.To <= part.From {
					t.Fatalf("a part has the span %v, want a non-empty one from offset %d on", part.Span, end)
				}
				if count := int64(batch.Count(part.Bytes)); part.To-part.From != count {
					t.Fatalf("the part %v has %d records, want one for each offset", part.Span, count)
				}
				end = part.To
			}
		}
	})
}

// The encoder lends each call one state from a pool, and blocks while that is empty.
func TestCheckpointsAndCompactionCanCompressAtOnce(t *testing.T) {
	t.Parallel()
	zstdEncoder().EncodeAll([]byte("creates the states"), nil)

	pool := reflect.ValueOf(zstdEncoder()).Elem().FieldByName("encoders").Elem()
	if states := pool.FieldByName("free").Cap(); states < 2 {
		t.Errorf("the encoder has %d states, want one for each of the two goroutines", states)
	}
}
