package batch_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

func TestValueAt(t *testing.T) {
	t.Parallel()
	const text = ` {"a":[10, {"b/~":null}],"\u00f6":"x","a":2,"":{"0":true},"rest":`
	for pointer, want := range map[string]string{
		"/a": `[10, {"b/~":null}]`, "/a/0": "10", "/a/1/b~1~0": "null", "/ö": `"x"`, "//0": "true",
		"/a/2": "", "/a/00": "", "/a/+0": "", "/a/-1": "", "/a/b": "", "/a/0/0": "", "//1": "",
	} {
		if got, err := batch.ValueAt([]byte(text), pointer); string(got) != want || err != nil {
			t.Errorf("ValueAt(%q) = %q, %v; want %q", pointer, got, err, want)
		}
	}

	for _, pointer := range []string{"", "/rest", "/absent"} {
		if got, err := batch.ValueAt([]byte(text), pointer); got != nil || err == nil {
			t.Errorf("ValueAt(%q) = %q, want an error, because the text is truncated", pointer, got)
		}
	}
}

func TestTooDeepHasTheLimitOfTheStore(t *testing.T) {
	t.Parallel()
	nested := func(n int) []byte { return []byte(strings.Repeat("[", n) + `"[\"["` + strings.Repeat("]", n)) }
	if batch.TooDeep(nested(store.MaxDepth)) || !batch.TooDeep(nested(store.MaxDepth+1)) {
		t.Errorf("the limit is not %d levels", store.MaxDepth)
	}
}

// FuzzValueAt checks that a result is valid JSON and part of the text, and that valid JSON causes no error.
func FuzzValueAt(f *testing.F) {
	f.Add([]byte(`{"a":[1,{"\u0062":2}]}`), "/a/1/b")
	f.Add([]byte(`[1,`), "/1")
	f.Fuzz(func(t *testing.T, text []byte, pointer string) {
		got, err := batch.ValueAt(text, pointer)
		if err != nil && json.Valid(text) {
			t.Errorf("ValueAt in valid JSON returned %v, want no error", err)
		}
		if got != nil && (!json.Valid(got) || !bytes.Contains(text, got)) {
			t.Errorf("ValueAt = %q, want valid JSON that is part of the text", got)
		}
	})
}
