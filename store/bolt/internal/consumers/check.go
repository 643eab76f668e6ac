package consumers

import (
	"fmt"
	"maps"
)

// CheckTotals recomputes the memory use of all consumers, which the registry updates incrementally, and describes the
// first difference. It visits all positions, so only tests should call it.
func (r *Registry) CheckTotals(all []*Consumer) error {
	want := NewRegistry(r.clock, r.memoryLimit)
	for _, c := range all {
		offsetSetBytes := 0
		for i := range c.positions {
			offsetSetBytes += c.positions[i].OffsetSetBytes()
		}
		if c.offsetSetBytes != offsetSetBytes {
			return fmt.Errorf("the offset sets of consumer %q count as %d bytes, want %d",
				c.name, c.offsetSetBytes, offsetSetBytes)
		}
		want.countMemory(c, +1)
	}

	byOwner := maps.Clone(r.memoryByOwner)
	maps.DeleteFunc(byOwner, func(_ string, memory int) bool { return memory == 0 })
	if r.memory != want.memory || !maps.Equal(byOwner, want.memoryByOwner) {
		return fmt.Errorf("the consumers' memory is %d, and by owner %v; want %d and %v",
			r.memory, byOwner, want.memory, want.memoryByOwner)
	}
	return nil
}
