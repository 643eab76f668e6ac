package records

import (
	"testing"

	"github.com/oncelog/oncelog/store/batch"
)

// Encoding the records one by one would grow a buffer many times, whereas copying them allocates once for each part.
func TestCutDoesNotDecodeRecords(t *testing.T) {
	const count = 10_000
	var b batch.Builder
	for range count {
		b.Add(&batch.Record{Value: []byte("value"), Headers: []batch.Header{{Name: "type", Value: "order"}}})
	}
	whole, holes := []Part{{Span{0, count}, b.Encode().Bytes}}, Holes{}.With(Span{5000, 5001})

	var parts []Part
	allocations := testing.AllocsPerRun(1, func() {
		var err error
		parts, err = holes.Cut(whole)
		mustSucceed(t, err)
	})

	if Count(parts) != count-1 || allocations > 20 {
		t.Errorf("got %d records with %v allocations, want %d with at most 20", Count(parts), allocations, count-1)
	}
}
