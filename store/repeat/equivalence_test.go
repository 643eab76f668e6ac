package repeat_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/repeat"
)

// No memory limit accounts for comparisons, so they must be small. A map for each object would take 140 MiB here.
func TestComparisonsAreSmall(t *testing.T) {
	text := "[" + strings.Repeat(strings.Repeat(`{"":`, 30)+"0"+strings.Repeat("}", 30)+",", 7000)
	a, b := []byte(text+"1]"), []byte(text+"1.0]")

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	same := repeat.SameJSON(a, b)
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; !same || n > 50<<20 {
		t.Errorf("SameJSON = %t and allocated %d MiB, want true and at most 50 MiB", same, n>>20)
	}
}

// The same tokens in a different structure are a different value.
func TestShapesDiffer(t *testing.T) {
	all := strings.Fields(`[] {} "" [[]] [{}] [[],[]] [[[]]] [1,2] [2,1] [[1],2] [[1,2]] [1,[2]] ["a",1]
		{"a":1} {"a":"1"} {"1":"a"} {"a":1,"b":2} {"a":2,"b":1} {"a":{"b":2}} null "null" 1e11 11e1`)
	for _, a := range all {
		for _, b := range all {
			if repeat.SameJSON([]byte(a), []byte(b)) != (a == b) {
				t.Errorf("SameJSON(%s, %s) = %t, want %t", a, b, a != b, a == b)
			}
		}
	}
}
