package keyindex

import (
	"strconv"
	"testing"
)

// TestFilter: it has all of its keys, and few others.
func TestFilter(t *testing.T) {
	t.Parallel()
	const keys = 20_000
	f, scope, others := newBloomFilter(keys), NewScope("", "topic"), 0
	for n := range 2 * keys {
		h := scope.Hash(strconv.Itoa(n))
		switch block := f.blockForHash(&h); {
		case n < keys:
			if block.add(&h); !block.mayContain(&h) {
				t.Fatalf("it lacks key %d", n)
			}
		case block.mayContain(&h):
			others++
		}
	}
	if others > keys/500 {
		t.Errorf("%d of %d other keys pass", others, keys)
	}
}
