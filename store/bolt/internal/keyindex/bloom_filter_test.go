package keyindex

import (
	"strconv"
	"testing"
)

// A Bloom filter contains all keys that were added, and has few false positives.
func TestBloomFilter(t *testing.T) {
	t.Parallel()
	const keys = 20_000
	f, scope := newBloomFilter(keys), NewScope("", "topic")

	falsePositives := 0
	for n := range 2 * keys {
		h := scope.Hash(strconv.Itoa(n))
		switch block := f.blockForHash(&h); {
		case n < keys:
			block.add(&h)
			if !block.mayContain(&h) {
				t.Fatalf("the filter lacks key %d, which was just added", n)
			}
		case block.mayContain(&h):
			falsePositives++
		}
	}

	if falsePositives > keys/500 {
		t.Errorf("got %d false positives for %d keys, want at most %d", falsePositives, keys, keys/500)
	}
}
