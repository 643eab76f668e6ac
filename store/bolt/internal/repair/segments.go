package repair

import (
	"cmp"
	"slices"
	"sort"

	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/segments"
	"github.com/oncelog/oncelog/store/sequence"
)

func (p *partition) readSegments() error {
	for k, sealed := range p.out.rowsOf(row.InSegments, p.uid) {
		seg := segments.Segment{Base: row.OffsetOf(k)}
		if err := row.DecodeSealed(k, sealed, &seg.Row); err != nil {
			return err
		}

		p.segments = append(p.segments, seg)
		p.end, p.eventCount = max(p.end, seg.Next), max(p.eventCount, seg.Events)
		p.latest = max(p.latest, seg.LastAt, seg.CreatedAt)
	}
	return nil
}

// findStart sets the earliest offset, and makes the segment that contains it the first one.
func (p *partition) findStart() error {
	found, err := row.Read(p.out.buckets[row.InPartitions], row.UIDKey(p.uid), &p.stored)
	if err != nil {
		return err
	}

	lowest := p.lowestStoredOffset()
	isOutdated := p.stored.Earliest < lowest && len(p.segments) > 0 && !p.lostRows[row.InSegments]
	if !found || isOutdated {
		p.stored.Earliest = lowest
		p.lostRows[row.InPartitions] = true
	}
	p.end = max(p.end, p.stored.Earliest)

	for len(p.segments) > 1 && p.segments[1].Base <= p.stored.Earliest {
		p.segments = p.segments[1:]
	}
	if len(p.segments) == 0 || p.firstOffset() > p.stored.Earliest {
		p.segments = slices.Insert(p.segments, 0, segments.Segment{Base: p.boundaryAtOrBefore(p.stored.Earliest)})
	}
	return nil
}

// lowestStoredOffset returns the lowest offset that has a segment or records, or 0 if there are neither.
func (p *partition) lowestStoredOffset() int64 {
	rows := records.NewCursor(p.out.tx, p.uid, nil)
	rows.SeekFrom(0)

	switch {
	case len(p.segments) > 0 && !p.lostRows[row.InSegments] && p.lostRows[row.InPartitions]:
		return p.firstOffset() // any records below it are trimmed
	case len(p.segments) > 0:
		return min(p.firstOffset(), rows.Offset())
	case rows.Offset() <= sequence.Max:
		return rows.Offset()
	}
	return 0
}

// boundaryAtOrBefore returns an offset at which a segment can begin without splitting a pack or a batch.
func (p *partition) boundaryAtOrBefore(offset int64) int64 {
	rows := records.NewCursor(p.out.tx, p.uid, nil)
	rows.SeekBack(offset)
	offset = min(offset, rows.Offset())

	if e, err := event.FindBatch(p.out.tx, p.uid, offset); err == nil {
		return e.Offset
	}
	return offset
}

// segmentEnd returns the end of the segment that contains an offset.
func (p *partition) segmentEnd(offset int64) int64 {
	if i := sort.Search(len(p.segments), func(i int) bool { return p.segments[i].Base > offset }); i < len(p.segments) {
		return p.segments[i].Base
	}
	return p.end
}

// writeSegments computes all segments from the history, which must be complete.
func (p *partition) writeSegments() error {
	var computed []segments.Segment
	var current segments.Segment
	for _, known := range p.segments {
		current = current.Successor(known.CreatedAt)
		current.Base, current.Next, current.LastAt = known.Base, known.Base, max(current.LastAt, known.LastAt)

		end := p.segmentEnd(known.Base)
		for e := range p.out.events(p.uid, known.Base, 0) {
			if e.Offset >= end {
				break
			}
			if e.Offset >= known.Next && p.shouldRollBefore(&current, e) {
				computed = append(computed, current)
				current = current.Successor(e.At)
			}
			current.CreatedAt = cmp.Or(current.CreatedAt, e.At)
			current.Add(e)
		}

		current.CreatedAt = cmp.Or(current.CreatedAt, p.latest)
		computed = append(computed, current)
	}

	computed[len(computed)-1].Events = p.eventCount
	p.segments = computed
	for _, seg := range computed {
		if err := p.out.put(row.InSegments, p.key(seg.Base), row.Encode(seg.Row)); err != nil {
			return err
		}
	}
	return nil
}

// shouldRollBefore reports whether to begin a segment in place of a lost one. A segment is deleted as a range of keys,
// so neither a pack nor an erased range may continue into the next one.
func (p *partition) shouldRollBefore(seg *segments.Segment, e *event.Event) bool {
	isFull := seg.Batches > 0 && seg.Bytes+e.Length > p.segmentBytes
	if !isFull || !p.lostRows[row.InSegments] || e.Offset <= p.stored.Earliest {
		return false
	}
	_, isErased := p.erased.Around(e.Offset)
	return !isErased && p.out.buckets[row.InBatches].Get(p.key(e.Offset)) != nil
}
