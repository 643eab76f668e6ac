package memory

import (
	"context"

	"github.com/oncelog/oncelog/store"
)

// Partition describes a partition and its segments.
func (s *Store) Partition(ctx context.Context, name store.Partition) (out store.PartitionInfo, err error) {
	err = s.on(ctx, name, func(p *partition) error { out = s.info(p); return nil })
	return out, err
}

func (s *Store) info(p *partition) store.PartitionInfo {
	s.expireDue(p)
	info := store.PartitionInfo{Partition: p.name, Bounds: p.bounds(), Producers: p.live()}
	for i, seg := range p.segments {
		info.Bytes += seg.bytes
		info.Segments = append(info.Segments, store.Segment{
			BaseOffset: seg.base,
			NextOffset: p.end(i),
			Bytes:      seg.bytes,
			Batches:    int64(len(seg.batches)),
			CreatedAt:  fromMillis(seg.createdAt),
		})
	}
	return info
}

// cut moves the earliest offset up and drops the segments that are wholly below it, and the
// snapshots below those that are left.
func (p *partition) cut(earliest int64) {
	if earliest > p.earliest {
		p.readWriters()
		p.earliest = earliest
	}
	for len(p.segments) > 1 && p.end(0) <= p.earliest {
		p.segments = p.segments[1:]
	}
	for len(p.snapshots) > 0 && p.snapshots[0].Offset < p.segments[0].base {
		p.snapshots = p.snapshots[1:]
	}
}

// Trim removes the records below an offset.
func (s *Store) Trim(ctx context.Context, name store.Partition, before int64) (earliest int64, err error) {
	err = s.on(ctx, name, func(p *partition) error {
		if before > p.next {
			return p.bounds().Check(before)
		}
		if before == p.next && len(p.active().batches) > 0 {
			s.roll(p) // everything goes, the active segment too
		}
		p.cut(before)
		earliest = p.earliest
		return nil
	})
	return earliest, err
}

// Roll closes the active segment, unless it is empty.
func (s *Store) Roll(ctx context.Context, name store.Partition) (out store.PartitionInfo, err error) {
	err = s.on(ctx, name, func(p *partition) error {
		if len(p.active().batches) > 0 {
			s.roll(p)
		}
		out = s.info(p)
		return nil
	})
	return out, err
}

// roll opens a new segment, with a snapshot between it and the one before.
func (s *Store) roll(p *partition) {
	s.snapshot(p, store.SnapshotRoll)
	p.segments = append(p.segments, &segment{base: p.next, createdAt: s.clock})
}

// rollDue reports whether the active segment must be closed before a batch of n bytes.
func (p *partition) rollDue(n, at int64) bool {
	seg := p.active()
	return len(seg.batches) > 0 && (seg.bytes+n > p.topic.Config.SegmentBytes || at-seg.createdAt >= p.topic.Config.SegmentMs)
}

// tooOld reports whether all records of a segment are.
func (p *partition) tooOld(seg *segment, at int64) bool {
	keep := p.topic.Config.RetentionMs
	return keep != store.Keep && len(seg.batches) > 0 && at-seg.batches[len(seg.batches)-1].AppendedAt.UnixMilli() > keep
}

// Sweep does what a real engine does in the background: it closes the segments that
// have been open for too long or hold nothing that is young enough to be kept, and
// applies retention and the limits on producers, everywhere.
func (s *Store) Sweep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tick()
	s.deleteExpired()
	for _, p := range s.all() {
		s.expireDue(p)
	}
	for most := s.options.MaxProducers; most > 0 && s.evictable(s.all()...) > most; {
		s.evict(s.all()...)
	}
	for _, p := range s.all() {
		seg := p.active()
		if p.rollDue(-seg.bytes, s.clock) || p.tooOld(seg, s.clock) { // whatever its size
			s.roll(p)
		}
		total := int64(0)
		for _, seg := range p.segments {
			total += seg.bytes
		}
		keep := p.topic.Config.RetentionBytes
		for len(p.segments) > 1 && (keep != store.Keep && total-p.segments[0].bytes >= keep || p.tooOld(p.segments[0], s.clock)) {
			total -= p.segments[0].bytes
			p.cut(p.end(0))
		}
	}
}
