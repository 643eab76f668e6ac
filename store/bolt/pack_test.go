package bolt

import (
	"testing"

	"github.com/oncelog/oncelog/store/batch"
)

// FuzzPack gives any contents a valid frame. What is accepted has its parts in order, and can be cut without a panic.
func FuzzPack(f *testing.F) {
	var b batch.Builder
	for _, v := range []string{"a", "b", "c"} {
		b.Add(&batch.Record{Value: []byte(v), Timestamp: batch.NoTimestamp})
	}
	var r run
	r.add([]part{{span{0, 3}, b.Encode().Bytes}, {span{5, 8}, b.Encode().Bytes}})
	f.Add(r.contents)
	f.Add(r.contents[:30])
	f.Fuzz(func(t *testing.T, contents []byte) {
		p, err := unpack(1, 0, (&run{contents: contents}).pack())
		if err != nil {
			return
		}
		left, _ := holes{}.with(span{1, 2}).with(span{5, 6}).cut(p.parts)
		for _, parts := range [][]part{p.parts, left} {
			end := int64(0)
			for _, part := range parts {
				if part.From < end || part.To-part.From != int64(batch.Count(part.bytes)) || part.To <= part.From {
					t.Fatalf("a part has the offsets %v after %d", part.span, end)
				}
				end = part.To
			}
		}
	})
}
