package relay

import "testing"

// Targets keep this text, so every later release must read it in the same way.
const pinnedBookmark = "relay topic=6f1d0b2a9c3e4d58 offset=42 arrived=1767323045678 cursor=AgAB-_c"

func TestBookmarkText(t *testing.T) {
	want := bookmark{position{42, "AgAB-_c"}, "6f1d0b2a9c3e4d58", 1767323045678}
	if got, ok := parseBookmark(pinnedBookmark); !ok || got != want {
		t.Errorf("parsed %+v, %t; want %+v", got, ok, want)
	}

	for _, text := range []string{"", "page=2", pinnedBookmark + " more", "relay topic=a offset=-1 arrived=0 cursor=b"} {
		if got, ok := parseBookmark(text); ok {
			t.Errorf("%q was parsed as %+v, but no relay writes it", text, got)
		}
	}
}

func FuzzParseBookmark(f *testing.F) {
	f.Add(pinnedBookmark)
	f.Fuzz(func(t *testing.T, text string) {
		b, ok := parseBookmark(text)
		if ok && (b.offset < 0 || b.topicID == "" || b.cursor == "" || b.String() != text) {
			t.Errorf("%q was accepted as %+v", text, b)
		}
	})
}
