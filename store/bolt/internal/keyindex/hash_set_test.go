package keyindex

import (
	"math/rand/v2"
	"testing"
)

// TestHashSet compares a Set with a map while it grows and is reset. Many of the hashes have the same tag.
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
				t.Fatalf("%x: indexOf = %d, and Add = %d, %t; want %d, and %d, %t",
					h, found, number, added, want, numbers[h], !known)
			}
		}
		set.reset()
	}
}
