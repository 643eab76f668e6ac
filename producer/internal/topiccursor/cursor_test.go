package topiccursor

import (
	"reflect"
	"testing"
)

func TestParseReadsTheFormatOfTheOtherClients(t *testing.T) {
	const text = "S~0.6~1.2~~A~3.9~~B~2.4"
	want := Cursor{start: "S", skips: map[int]skip{0: {6, "A"}, 1: {2, "A"}, 3: {9, "B"}, 2: {4, ""}}}
	if got, ok := Parse(text); !ok || !reflect.DeepEqual(got, want) || got.String() != text {
		t.Errorf("Parse(%q) = %+v, %t, with the text %q; want %+v and the same text", text, got, ok, got.String(), want)
	}
}

func TestParseRejectsMalformedCursors(t *testing.T) {
	for _, text := range []string{"~0.1", "S~", "S~0", "S~0.-1", "S~~E", "S~0.1~~", "S~0.99999999999999999999"} {
		if got, ok := Parse(text); ok {
			t.Errorf("Parse(%q) = %+v, want a rejection", text, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{"", "S", "S~0.6~1.2~~A~3.9~~B~2.4", "S~0.1~~1.2~0.3"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		first, ok := Parse(text)
		if !ok {
			return
		}
		if second, _ := Parse(first.String()); !reflect.DeepEqual(first, second) {
			t.Errorf("%q is %+v after a round trip, want %+v", text, second, first)
		}
	})
}
