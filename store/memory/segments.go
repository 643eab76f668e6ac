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
	info.Erased = p.countErasedRecords(p.earliest, p.next)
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

// trimBefore advances the log start offset to earliest. It deletes the closed segments that lie entirely below
// that offset, and the producer snapshots that precede the first remaining segment.
func (p *partition) trimBefore(earliest int64) {
	if earliest > p.earliest {
		p.rebuildStreamWriterState()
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
			// All records are being trimmed, so close the active segment to let it be deleted too.
			s.rollSegment(p)
		}
		p.trimBefore(before)
		s.wakeWaiters() // an added partition may have waited for the deleted records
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

// rollSegment takes a snapshot of the partition's producer state, and starts a new segment.
func (s *Store) rollSegment(p *partition) {
	s.takeSnapshot(p, store.SnapshotRoll)
	p.segments = append(p.segments, &segment{base: p.next, createdAt: s.clock})
}

// shouldRollSegment reports whether the active segment is too old, or too full, for another batch of batchBytes
// bytes.
func (p *partition) shouldRollSegment(batchBytes, now int64) bool {
	seg := p.activeSegment()
	isFull := seg.bytes+batchBytes > p.topic.Config.RollBytes()
	isOld := now-seg.createdAt >= p.topic.Config.RollMs()
	return len(seg.batches) > 0 && (isFull || isOld)
}

// isPastRetention reports whether a segment has records and all of them are older than the topic's RetentionMs.
func (p *partition) isPastRetention(seg *segment, now int64) bool {
	keep := p.topic.Config.RetentionMs
	if keep == store.Keep || len(seg.batches) == 0 {
		return false
	}
	return now-seg.batches[len(seg.batches)-1].AppendedAt.UnixMilli() > keep
}

// Sweep runs the maintenance that a real engine does in the background. It deletes expired topics, enforces the
// limits on producers, rolls active segments that are too old or hold only records past retention, and applies
// retention to all partitions.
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
		// Passing -seg.bytes cancels out the size check, so that only the segment's age counts.
		if p.shouldRollSegment(-seg.bytes, s.clock) || p.isPastRetention(seg, s.clock) {
			s.rollSegment(p)
		}

		total := int64(0)
		for _, seg := range p.segments {
			total += seg.bytes
		}
		keep := p.topic.Config.RetentionBytes
		for len(p.segments) > 1 {
			isSurplus := keep != store.Keep && total-p.segments[0].bytes >= keep
			if !isSurplus && !p.isPastRetention(p.segments[0], s.clock) {
				break
			}
			total -= p.segments[0].bytes
			p.trimBefore(p.segmentEndOffset(0))
			s.wakeWaiters()
		}
	}
}
