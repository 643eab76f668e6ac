package pid

import (
	"testing"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/sequence"
)

func TestBookmarkEncodingMatchesTheFormat(t *testing.T) {
	t.Parallel()
	const wantKey = "\x00\x00\x00\x01\x00\x00\x00\x02" + "\x00\x00\x00\x03\x00\x00\x00\x04"
	if got := (BookmarkKey{UID: 1<<32 + 2, ID: 3<<32 + 4}).Encode(); string(got) != wantKey {
		t.Errorf("the key is %q, want %q", got, wantKey)
	}

	const wantValue = "\xac\x02line=7"
	if got := (Bookmark{NextSeq: 300, Text: "line=7"}).Encode(); string(got) != wantValue {
		t.Errorf("the value is %q, want %q", got, wantValue)
	}
}

func TestBookmarkStaysInMemoryUntilSaved(t *testing.T) {
	t.Parallel()
	key, latest := BookmarkKey{UID: 1 << 40, ID: sequence.Max}, Bookmark{NextSeq: sequence.Max + 1, Text: "b"}
	var unsaved UnsavedBookmarks
	if err := unsaved.ApplyRow(key.Encode(), latest.Encode()); err != nil {
		t.Fatal(err)
	}
	checkpoint := func(saved Bookmark) {
		var written row.Changes
		written.Set(row.InBookmarks, key.Encode(), saved.Encode())
		unsaved.EvictSaved(&written)
	}

	checkpoint(Bookmark{NextSeq: 1, Text: "b"})
	if got := unsaved.Get(key); got != latest {
		t.Errorf("after a checkpoint of an older bookmark, memory has %+v, want %+v", got, latest)
	}

	checkpoint(latest)
	if unsaved.byKey != nil {
		t.Errorf("after a checkpoint of the latest bookmark, memory has %+v, want nothing", unsaved.byKey)
	}
}

// FuzzBookmark checks that a row that decodes has a text, and survives another round trip.
func FuzzBookmark(f *testing.F) {
	f.Add([]byte("\xac\x02line=7"))
	f.Add([]byte("\x01"))
	f.Fuzz(func(t *testing.T, value []byte) {
		first, err := decodeBookmark(value)
		if err != nil {
			return
		}
		if second, err := decodeBookmark(first.Encode()); err != nil || second != first || first.Text == "" {
			t.Errorf("after a round trip, got %+v, %v; want %+v, with a text", second, err, first)
		}
	})
}
