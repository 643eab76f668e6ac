package memory

import (
	"maps"
	"slices"

	"github.com/oncelog/oncelog/store"
)

// This file keeps a key's records in order for consumers when partitions are added; see [store.Growths].

// growthsAfter returns the growths of t once it has the given, higher number of partitions.
func (t *topic) growthsAfter(partitions int) (*store.Growths, error) {
	ends := make([]int64, len(t.partitions))
	for i, p := range t.partitions {
		ends[i] = p.next
	}
	return t.Growths.After(ends, partitions, t.findConsumerBehind)
}

// findConsumerBehind returns the first consumer by name that has records to process, or "".
func (t *topic) findConsumerBehind() string {
	for _, name := range slices.Sorted(maps.Keys(t.consumers)) {
		for i, p := range t.partitions {
			if t.firstUnprocessed(t.consumers[name], i) < p.next {
				return name
			}
		}
	}
	return ""
}

// growthWait returns what a consumer must finish before it gets a lease on a partition.
func (t *topic) growthWait(c *consumer, partition int) store.GrowthWait {
	return t.Growths.WaitOf(partition, func(parent int, before int64) bool {
		return t.firstUnprocessed(c, parent) < before
	})
}

func (t *topic) firstUnprocessed(c *consumer, partition int) int64 {
	earliest := t.partitions[partition].earliest
	if partition >= len(c.positions) {
		return earliest
	}
	return c.positions[partition].First(earliest)
}
