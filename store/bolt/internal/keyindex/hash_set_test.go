package keyindex

import (
	"math/rand/v2"
	"testing"
)

// TestHashSet compares it with a map while it grows and is reset, with hashes of which many have the same tag.
func TestHashSet(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(40, 3))
	var set Set
	for _, adds := range []int{5000, 3, 0, 100, 100} {
		numbers := map[Hash]int{}
		for range adds {
			h := Hash{0: byte(rnd.IntN(4)), 8: byte(rnd.IntN(256)), 15: byte(rnd.IntN(4))}
			want, known := numbers[h]
			if !known {
				want, numbers[h] = -1, len(numbers)
			}
			found := set.indexOf(&h)
			if number, added := set.Add(&h); found != want || number != numbers[h] || added == known {
				t.Fatalf("%x: found %d, then %d, %v; want %d, then %d", h, found, number, added, want, numbers[h])
			}
		}
		set.reset()
	}
}
