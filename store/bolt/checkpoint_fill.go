package bolt

import (
	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// A partition's rows end in the middle of their bucket, in a page that they share with the next partition. If that page
// is full, a small insert pushes a few rows of the next partition into a new page, which stays almost empty. Small
// inserts therefore need pages that have room, while large ones are best stored in full pages.

const (
	// roomyFillPercent is bbolt's FillPercent for a checkpoint that makes many small inserts.
	roomyFillPercent = 0.6
	// maxPartitionsForFullPages is the number of partitions up to which a checkpoint always fills its pages.
	maxPartitionsForFullPages = 8
	// typicalEventRowBytes is the space that an event takes in a page.
	typicalEventRowBytes = 80
)

// fillPercents returns bbolt's FillPercent for the buckets "history" and "batches".
func (c *checkpoint) fillPercents() (history, batches float64) {
	var historyBytes, batchBytes int64
	for p, f := range c.flushes {
		historyBytes += int64(len(f.events)) * typicalEventRowBytes

		packed, isPacked := c.packed[p]
		if !isPacked {
			batchBytes += event.SizeOfBatches(f.events)
			continue
		}
		for _, r := range packed.rows {
			batchBytes += int64(len(r.Bytes))
		}
	}
	return fillPercent(len(c.flushes), historyBytes), fillPercent(len(c.flushes), batchBytes)
}

// fillPercent leaves room if the partitions add less than half a page each. It goes by the average, so that a few slow
// partitions do not leave the many pages of a fast one half empty.
func fillPercent(partitions int, addedBytes int64) float64 {
	if partitions > maxPartitionsForFullPages && addedBytes < int64(partitions)*boltfile.PageSize/2 {
		return roomyFillPercent
	}
	return row.Full
}
