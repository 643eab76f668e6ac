// Package segments owns the segments of one partition, and so the range of offsets that the partition holds. It
// decides when a segment is rolled, and which segments retention deletes.
//
// The package only describes the data. The store writes the batches, and deletes the rows of the segments that
// [List.Trim] has dropped.
//
// The package takes no locks. Store.mu guards each [List]. Only the commit loop changes a list, under the write
// lock, and so may read it without a lock. While it builds a commit group, it works on a copy of the active
// [Segment], so that readers see nothing that is not yet durable.
package segments

import (
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/clock"
	"github.com/oncelog/oncelog/store/bolt/internal/event"
)

// A Segment is a contiguous range of a partition's offsets, and the unit in which retention deletes data. Unlike
// in Kafka, it is a key range in the bbolt file and not a separate file.
type Segment struct {
	Base int64 // the segment's first offset
	Row
}

// A Row is the stored metadata of a segment. The copy in the bbolt file reflects the last checkpoint.
type Row struct {
	CreatedAt int64 `json:"createdAt"` // in Unix ms
	Next      int64 `json:"next"`      // the offset after the segment's last record
	Bytes     int64 `json:"bytes"`     // uncompressed size of the segment's batches
	Batches   int64 `json:"batches"`
	LastAt    int64 `json:"lastAt"` // time of the latest append to this or an earlier segment, in Unix ms
	// Number of events, such as appends and producer expiries, in this and all earlier segments.
	Events uint64 `json:"events"`
}

// Add counts the partition's next event. An appended batch also advances the segment's end offset, size, batch
// count and timestamp.
func (s *Segment) Add(e *event.Event) {
	s.Events = e.Number + 1
	if e.Kind != event.KindBatch {
		return
	}
	s.Next = e.NextOffset()
	s.Bytes += e.Length
	s.Batches++
	s.LastAt = e.At
}

// MustRollBefore reports whether the segment is too large or too old to take a batch of the given size. An empty
// segment takes any batch, even one that exceeds the size limit by itself.
func (s *Segment) MustRollBefore(batchBytes int64, c *store.Config, clk *clock.Clock, now int64) bool {
	return s.Batches > 0 && s.Bytes+batchBytes > c.RollBytes() || s.isDueToRoll(c, clk, now)
}

// isDueToRoll reports whether the segment has batches and has reached the topic's maximum segment age.
func (s *Segment) isDueToRoll(c *store.Config, clk *clock.Clock, now int64) bool {
	return s.Batches > 0 && clk.Age(s.CreatedAt, now) >= c.RollMs()
}

// Successor returns the empty segment that follows this one when it is rolled at the given time.
func (s *Segment) Successor(now int64) Segment {
	return Segment{Base: s.Next, Row: Row{CreatedAt: now, Next: s.Next, LastAt: s.LastAt, Events: s.Events}}
}

// Describe returns the API form of the segment.
func (s *Segment) Describe() store.Segment {
	return store.Segment{
		BaseOffset: s.Base,
		NextOffset: s.Next,
		Bytes:      s.Bytes,
		Batches:    s.Batches,
		CreatedAt:  time.UnixMilli(s.CreatedAt).UTC(),
	}
}
