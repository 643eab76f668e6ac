package consumers

import (
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/fair"
	"github.com/oncelog/oncelog/store/internal/position"
)

// Consumer memory is measured in positions, where one position is a consumer's state in one partition.
const (
	// overheadPositions is the fixed cost of a consumer, including its metric series.
	overheadPositions = 8
	// bytesPerPosition is how many bytes of stored offset ranges count as one position.
	bytesPerPosition = 256
)

// countMemory adds the consumer's estimated memory use to the store-wide and per-owner totals, or subtracts it if
// sign is -1.
func (r *Registry) countMemory(c *Consumer, sign int) {
	if len(c.positions) > 0 {
		n := sign * (len(c.positions) + overheadPositions + c.offsetSetBytes/bytesPerPosition)
		r.memory += n
		r.memoryByOwner[c.owner] += n
	}
}

// hasRoom reports whether a principal may use more memory. The last part of the limit is kept for principals that
// use little, so that one of them cannot lock out the others.
func (r *Registry) hasRoom(owner string) bool {
	own := 0
	if owner != "" {
		own = r.memoryByOwner[owner]
	}
	return r.memoryLimit == 0 || fair.HasRoom(r.memoryLimit, r.memory, own)
}

// CheckRoomForConsumer returns an error if there is no memory for another consumer of the given owner.
func (r *Registry) CheckRoomForConsumer(owner string) error {
	if r.hasRoom(owner) {
		return nil
	}
	return newNoMemoryError("another consumer")
}

// CheckRoomForUnownedConsumer returns an error if there is no memory for another consumer that an admin creates without
// an owner. All such consumers count as one principal's, so that the admin of a few topics cannot lock out the others.
func (r *Registry) CheckRoomForUnownedConsumer() error {
	if r.memoryLimit == 0 || fair.HasRoom(r.memoryLimit, r.memory, r.memoryByOwner[""]) {
		return nil
	}
	return newNoMemoryError("another consumer")
}

// CheckRoomForCommit returns an error if memory is short, and the commit would enlarge the set of offsets that
// the consumer has completed out of order. A small set is always accepted, and so is a commit that does not
// enlarge the set, so a consumer can always work off its backlog.
func (r *Registry) CheckRoomForCommit(c *Consumer, p *Position, commit *store.PositionCommit) error {
	if r.hasRoom(c.owner) || commit.Done.Empty() {
		return nil
	}
	if p.Progress().After(commit).Done.Size() <= max(p.Done.Size(), bytesPerPosition) {
		return nil
	}
	return newNoMemoryError("more ranges in done")
}

// newNoMemoryError names --max-producers, from which the limit derives, because a consumer position can take as
// much memory as a producer.
func newNoMemoryError(what string) error {
	return store.Errorf(store.CodeInvalidArgument,
		"there is no memory left for %s; delete consumers that nobody needs, or raise --max-producers", what)
}

// maxPastRanges returns how many ranges of processed offsets a position may remember. Each seek can add a range.
// When memory is short the limit is lowered, so that a seek drops the lowest range instead of failing.
func (r *Registry) maxPastRanges(owner string, p *Position) int {
	if r.hasRoom(owner) {
		return position.PastRanges
	}
	return max(position.FewPastRanges, p.Past.Handled.Len())
}
