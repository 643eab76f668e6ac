package quickjson_test

import (
	"bytes"
	"encoding/json/jsontext"
	"testing"
	"unicode/utf8"

	"github.com/oncelog/oncelog/store/quickjson"
)

// shapeOf returns a Shape that has seen a text often enough to remember it.
func shapeOf(text []byte, wanted string) quickjson.Shape {
	shape := quickjson.Shape{Wanted: wanted}
	for range 20 {
		shape.Check(text)
	}
	return shape
}

// A copy of one of these can check another text without changing the original.
var ordinaryShapes = func() (shapes []quickjson.Shape) {
	for _, text := range ordinaryTexts {
		shapes = append(shapes, shapeOf([]byte(text), "/a"))
	}
	return shapes
}()

// compareShapeWithDecoder fails if a Shape confirms or finds anything that the standard library does not.
func compareShapeWithDecoder(t *testing.T, shape *quickjson.Shape, text []byte) {
	value, isStrict := shape.Check(text)
	if isStrict != quickjson.IsStrict(text) || isStrict && !jsontext.Value(text).IsValid() {
		t.Fatalf("Check(%q) = %t, unlike IsStrict or the decoder", text, isStrict)
	}
	if value == nil {
		return
	}

	if want, err := decodeUpTo(text, shape.Wanted); !bytes.Equal(value, want) || err != nil {
		t.Fatalf("Check(%q) finds %q at %s, want %q, %v", text, value, shape.Wanted, want, err)
	}
}

func FuzzShape(f *testing.F) {
	const remembered = `{"a":1,"b":"x","c":[]}`
	for _, text := range []string{
		remembered, `{"a":1,"b":"x"}`, `{"a":1,"b":"x","c":[],"d":0}`, `{"a":1,"c":2,"b":3}`, `{"a": 1,"b":  "x"} `,
		`{"a":1,"b":"x","a":2}`, `{"a":1,"b":"x","c":[],"c":2}`, `{"a":1,"d":2,"a":3}`, `{"a":1,"b":"x",}`, `{"a":1,"b":`,
		`{"a":1,"b":"x","c":[]}}`, `{"a":01,"b":"x","c":[]}`, `{"a":1,"b":"\ud83d","c":[]}`, "",
	} {
		f.Add([]byte(remembered), []byte(text), "/b")
	}
	f.Add([]byte(`{"a/b":1,"a~1b":2}`), []byte(`{"a/b":1,"a~1b":2}`), "/a~1b")

	f.Fuzz(func(t *testing.T, first, second []byte, wanted string) {
		shape := shapeOf(first, wanted)

		// The Shape remembers the second text in between.
		for range 20 {
			compareShapeWithDecoder(t, &shape, second)
		}
		compareShapeWithDecoder(t, &shape, first)
	})
}

func TestShapeFindsItsValueAfterTheFirstTextIsGone(t *testing.T) {
	t.Parallel()
	text := []byte(`{"id":1,"customer":"anna"}`)
	shape := shapeOf(text, "/customer")
	copy(text, `{"no":2,"supplier":"carl"}`)

	if got, isStrict := shape.Check([]byte(`{"id":2,"customer":"ben","new":0}`)); string(got) != `"ben"` || !isStrict {
		t.Errorf(`got %s, %t; want "ben"`, got, isStrict)
	}
	if got, isStrict := shape.Check(text); got != nil || !isStrict {
		t.Errorf("got %s, %t; want no value", got, isStrict)
	}
}

func FuzzAppendQuote(f *testing.F) {
	for c := range rune(0x100) {
		f.Add(string(c))
		f.Add("größer" + string(c) + " als acht\u2028")
	}

	f.Fuzz(func(t *testing.T, text string) {
		want, _ := jsontext.AppendQuote([]byte(":"), text)
		if got := quickjson.AppendQuote([]byte(":"), []byte(text)); utf8.ValidString(text) && !bytes.Equal(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}
