package memory

import (
	"context"

	"github.com/oncelog/oncelog/store"
)

// Partition describes a partition and its segments.
func (s *Store) Partition(ctx context.Context, name store.Partition) (out store.PartitionInfo, err error) {
	err = s.withPartition(ctx, name, func(p *partition) error { out = s.describePartition(p); return nil })
	return out, err
}

func (s *Store) describePartition(p *partition) store.PartitionInfo {
	s.expireAndEvictProducers(p)
	info := store.PartitionInfo{Partition: p.name, Bounds: p.bounds(), Producers: p.countLiveProducers()}
	for i, seg := range p.segments {
		info.Bytes += seg.bytes
		info.Segments = append(info.Segments, store.Segment{
			BaseOffset: seg.base,
			NextOffset: p.segmentEndOffset(i),
			Bytes:      seg.bytes,
			Batches:    int64(len(seg.batches)),
			CreatedAt:  fromMillis(seg.createdAt),
		})
	}
	return info
}

// trimBefore moves the earliest offset up and drops the segments that are wholly below it, and the
// snapshots below those that are left.
func (p *partition) trimBefore(earliest int64) {
	if earliest > p.earliest {
		p.updateWriterStateFromRecords()
		p.earliest = earliest
	}
	for len(p.segments) > 1 && p.segmentEndOffset(0) <= p.earliest {
		p.segments = p.segments[1:]
	}
	for len(p.snapshots) > 0 && p.snapshots[0].Offset < p.segments[0].base {
		p.snapshots = p.snapshots[1:]
	}
}

// Trim removes the records below an offset.
func (s *Store) Trim(ctx context.Context, name store.Partition, before int64) (earliest int64, err error) {
	err = s.withPartition(ctx, name, func(p *partition) error {
		if before > p.next {
			return p.bounds().Check(before)
		}
		if before == p.next && len(p.activeSegment().batches) > 0 {
			s.rollSegment(p) // everything goes, the active segment too
		}
		p.trimBefore(before)
		earliest = p.earliest
		return nil
	})
	return earliest, err
}

// Roll closes the active segment, unless it is empty.
func (s *Store) Roll(ctx context.Context, name store.Partition) (out store.PartitionInfo, err error) {
	err = s.withPartition(ctx, name, func(p *partition) error {
		if len(p.activeSegment().batches) > 0 {
			s.rollSegment(p)
		}
		out = s.describePartition(p)
		return nil
	})
	return out, err
}

// rollSegment opens a new segment, with a snapshot between it and the one before.
func (s *Store) rollSegment(p *partition) {
	s.takeSnapshot(p, store.SnapshotRoll)
	p.segments = append(p.segments, &segment{base: p.next, createdAt: s.clock})
}

// shouldRollSegment reports whether the active segment must be closed before a batch of n bytes.
func (p *partition) shouldRollSegment(batchBytes, now int64) bool {
	seg := p.activeSegment()
	return len(seg.batches) > 0 && (seg.bytes+batchBytes > p.topic.Config.SegmentBytes || now-seg.createdAt >= p.topic.Config.SegmentMs)
}

// isPastRetention reports whether all records of a segment are.
func (p *partition) isPastRetention(seg *segment, now int64) bool {
	keep := p.topic.Config.RetentionMs
	return keep != store.Keep && len(seg.batches) > 0 && now-seg.batches[len(seg.batches)-1].AppendedAt.UnixMilli() > keep
}

// Sweep does what a real engine does in the background: it closes the segments that
// have been open for too long or hold nothing that is young enough to be kept, and
// applies retention and the limits on producers, everywhere.
func (s *Store) Sweep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advanceClock()
	s.deleteExpiredTopics()
	for _, p := range s.allPartitions() {
		s.expireAndEvictProducers(p)
	}
	for limit := s.options.MaxProducers; limit > 0 && s.countEvictableProducers(s.allPartitions()...) > limit; {
		s.evictLongestIdleProducer(s.allPartitions()...)
	}
	for _, p := range s.allPartitions() {
		seg := p.activeSegment()
		if p.shouldRollSegment(-seg.bytes, s.clock) || p.isPastRetention(seg, s.clock) { // whatever its size
			s.rollSegment(p)
		}
		total := int64(0)
		for _, seg := range p.segments {
			total += seg.bytes
		}
		keep := p.topic.Config.RetentionBytes
		for len(p.segments) > 1 && (keep != store.Keep && total-p.segments[0].bytes >= keep || p.isPastRetention(p.segments[0], s.clock)) {
			total -= p.segments[0].bytes
			p.trimBefore(p.segmentEndOffset(0))
		}
	}
}
