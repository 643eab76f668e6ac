package segments

import (
	"math"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/clock"
)

// Retention checks the segments against the topic's age and size limits. It returns whether the active segment
// must be rolled, and the offset below which records must be deleted.
//
// A segment is deleted once its newest batch is older than the age limit, or if the later segments reach the size
// limit without it. Only the age limit deletes the active segment, which has to be rolled first.
func (l *List) Retention(c *store.Config, clk *clock.Clock, now int64) (roll bool, before int64) {
	active := l.Active()
	total := l.Bytes()
	roll = active.isDueToRoll(c, clk, now)
	before = l.earliest

	for i := range l.all {
		seg := &l.all[i]
		tooOld := c.RetentionMs != store.Keep && seg.Batches > 0 && clk.Age(seg.LastAt, now) > c.RetentionMs
		surplus := c.RetentionBytes != store.Keep && seg != active && total-seg.Bytes >= c.RetentionBytes
		if !tooOld && !surplus {
			break
		}
		roll = roll || seg == active
		before = max(before, seg.Next)
		total -= seg.Bytes
	}
	return roll, before
}

// NextRetentionTime returns the earliest time, in Unix milliseconds, at which a segment may have to be rolled or
// deleted because of its age, if the list does not change. It returns math.MaxInt64 if there is no such time.
func (l *List) NextRetentionTime(c *store.Config, clk *clock.Clock) int64 {
	at := int64(math.MaxInt64)
	if active := l.Active(); active.Batches > 0 {
		at = clk.After(active.CreatedAt, c.RollMs())
	}
	if oldest := &l.all[0]; oldest.Batches > 0 && c.RetentionMs != store.Keep {
		at = min(at, clk.After(oldest.LastAt, c.RetentionMs))
	}
	return at
}
