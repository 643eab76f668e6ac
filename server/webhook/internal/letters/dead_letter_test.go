package letters

import (
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"t/0/1", "t/1024/1", "t/0/-1", "t/0/9007199254740992", "/0/0", "t/0/1/2"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, origin string) {
		h, ok := Parse([]batch.Header{{Name: headerOrigin, Value: origin}})
		again, _ := Parse(h.Wrap(batch.Record{}).Headers)
		if ok && again != h {
			t.Errorf("%q was parsed as %+v and then as %+v, want the same", origin, h, again)
		}
		if ok && (h.Original.Offset < 0 || h.Original.Partition >= store.MaxPartitions) {
			t.Errorf("%q was parsed as %+v, want a valid position", origin, h)
		}
	})
}
