package letters

import (
	"encoding/json"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

func storedAndParsed(t *testing.T, m *States) *States {
	t.Helper()
	text, err := json.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return ParseStates(text)
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"t/0/1", "t/1024/1", "t/0/-1", "t/0/9007199254740992", "/0/0", "t/0/1/2"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, origin string) {
		h, ok := Parse([]batch.Header{{Name: headerOrigin, Value: origin}})
		if again, _ := Parse(h.Wrap(batch.Record{}).Headers); ok &&
			(again != h || h.Original.Offset < 0 || h.Original.Partition >= store.MaxPartitions) {
			t.Errorf("%q is %+v, and then %+v", origin, h, again)
		}
	})
}
