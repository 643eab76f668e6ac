package codec

import (
	"reflect"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

func TestCursorsKeepLargeNumbers(t *testing.T) {
	t.Parallel()
	bounds := store.Bounds{TopicID: "id", History: 1<<32 - 1, LastArrivalMs: 1 << 41}
	want := NewCursor(&bounds, 2, 1<<31, 1<<32, sequence.Max)

	got, err := ParseCursor("cursor", want.String())
	if err != nil || !reflect.DeepEqual(got, &want) {
		t.Errorf("ParseCursor = %+v, %v, want %+v", got, err, want)
	}
}
