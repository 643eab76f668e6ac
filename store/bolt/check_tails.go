package bolt

import (
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
)

// checkBatchOfTail verifies a batch that was loaded from the bucket "tails".
func (c *partitionChecker) checkBatchOfTail(e *event.Event) {
	if err := batch.Verify(e.Batch, e.Count); err != nil {
		c.addProblem("the batch at offset %d: %v", e.Offset, err)
	} else if batch.CRC(e.Batch) != e.CRC {
		c.addProblem("the batch at offset %d is not the one that was appended", e.Offset)
	}
}

// checkErasedRecordsSwept reports the rows of the bucket "tails", obsolete or not, that contain an erased record which
// compaction considers removed.
func (c *integrityChecker) checkErasedRecordsSwept(tx *bbolt.Tx) error {
	for _, r := range c.store.tails.Rows() {
		p := c.store.partitions[r.UID]
		if p != nil && p.damaged == nil && !r.IsCorrupt() {
			(&partitionChecker{integrityChecker: c, p: p}).checkErasuresAreQueued(tx, r.Offsets)
		}
	}
	return nil
}

func (c *partitionChecker) checkErasuresAreQueued(tx *bbolt.Tx, stored records.Span) {
	first := c.p.erased.NextHole(max(stored.From, c.p.segments.Earliest()))
	if first >= stored.To {
		return
	}

	progress, err := readTidyProgress(tx, c.p)
	if err != nil || !progress.Complete {
		return // the next compaction pass revisits every erased record
	}

	for hole := first; hole < stored.To; hole = c.p.erased.NextHole(hole + 1) {
		if !slices.ContainsFunc(progress.Erased, func(r records.Span) bool { return r.From <= hole && hole < r.To }) {
			c.addProblem("the bytes of the erased record at offset %d are still in a tail, although it counts as removed", hole)
			return
		}
	}
}
