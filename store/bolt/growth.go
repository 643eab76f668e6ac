package bolt

import (
	"maps"
	"slices"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/consumers"
)

// This file keeps a key's records in order for consumers when partitions are added; see [store.Growths].

// growthsAfter returns the growths of t once it has the given, higher number of partitions. Its commit group must be
// exclusive, so that the offsets and the positions are final.
func (t *topic) growthsAfter(partitions int) (*store.Growths, error) {
	ends := make([]int64, len(t.partitions))
	for i, p := range t.partitions {
		ends[i] = p.endOffset()
	}
	return t.Growths.After(ends, partitions, t.findConsumerBehind)
}

// findConsumerBehind returns the first consumer by name that has records to process, or "".
func (t *topic) findConsumerBehind() string {
	for _, name := range slices.Sorted(maps.Keys(t.consumers)) {
		for i, p := range t.partitions {
			if p.hasUnprocessed(t.consumers[name].Position(i), p.endOffset()) {
				return name
			}
		}
	}
	return ""
}

// hasUnprocessed reports whether a consumer at pos has records to process before an offset. That offset can lie beyond
// the partition's end after a repair.
func (p *partition) hasUnprocessed(pos consumers.Position, before int64) bool {
	return pos.Progress().First(p.segments.Earliest()) < min(before, p.endOffset())
}

// growthWait returns what a consumer with the given positions must finish before it gets a lease on a partition.
func (t *topic) growthWait(partition int, position func(partition int) consumers.Position) store.GrowthWait {
	return t.Growths.WaitOf(partition, func(parent int, before int64) bool {
		return t.partitions[parent].hasUnprocessed(position(parent), before)
	})
}

// passesGrowth reports whether a consumer's move can end the wait of the partitions that were split from p.
func (p *partition) passesGrowth(from, to consumers.Position) bool {
	isBeingLoaded := p.segments.Len() == 0
	if p.topic.Growths == nil || isBeingLoaded {
		return false
	}

	number := p.name.Number
	return slices.ContainsFunc(*p.topic.Growths, func(ends []int64) bool {
		return number < len(ends) && p.hasUnprocessed(from, ends[number]) && !p.hasUnprocessed(to, ends[number])
	})
}

// wakeConsumersAfterTrim wakes the waiting claims of a topic that has grown, because the trim may have deleted the
// records that hold up its added partitions.
func (t *topic) wakeConsumersAfterTrim() {
	if t.Growths == nil {
		return
	}

	for _, c := range t.consumers {
		c.WakeWaiters()
	}
}
