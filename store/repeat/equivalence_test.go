package repeat_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/repeat"
)

// TestComparisonsAreSmall: nothing counts their memory, and a map for each object would take 140 MiB here.
func TestComparisonsAreSmall(t *testing.T) {
	text := "[" + strings.Repeat(strings.Repeat(`{"":`, 30)+"0"+strings.Repeat("}", 30)+",", 7000)
	a, b := []byte(text+"1]"), []byte(text+"1.0]")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	same := repeat.SameJSON(a, b)
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; !same || n > 50<<20 {
		t.Errorf("same: %t, with %d MiB", same, n>>20)
	}
}

// TestShapesDiffer: the same tokens in another place are another value.
func TestShapesDiffer(t *testing.T) {
	all := strings.Fields(`[] {} "" [[]] [{}] [[],[]] [[[]]] [1,2] [2,1] [[1],2] [[1,2]] [1,[2]] ["a",1] {"a":1} {"a":"1"} {"1":"a"}
		{"a":1,"b":2} {"a":2,"b":1} {"a":{"b":2}} null "null" 1e11 11e1`)
	for _, a := range all {
		for _, b := range all {
			if repeat.SameJSON([]byte(a), []byte(b)) != (a == b) {
				t.Errorf("%s and %s", a, b)
			}
		}
	}
}
