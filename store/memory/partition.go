package memory

import (
	"bytes"
	"context"
	"iter"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// partition is one log: segments of batches, without a gap between them, and the
// producers' states after the last of them.
type partition struct {
	topic          *topic
	name           store.Partition
	number         int64 // of the partition among all that were ever made
	earliest       int64 // the first record that is kept; it may lie within a batch
	next           int64 // the high watermark
	segments       []*segment
	producers      map[int64]sequence.State // tombstones included
	tombstoneFloor tombstoneFloor           // of which there were too many
	snapshots      []*producerSnapshot      // by offset
	expiries       int64                    // producers that expired since the newest snapshot
	erased         map[int64]bool           // offsets
	writers        *streamWriterState       // of a Durable Stream; nil: it has no state yet
}

type segment struct {
	base      int64
	createdAt int64
	bytes     int64
	batches   []store.StoredBatch
}

func newPartition(t *topic, i int, number, at int64) *partition {
	return &partition{
		topic:     t,
		name:      store.Partition{Topic: t.Name, Number: i},
		number:    number,
		segments:  []*segment{{createdAt: at}},
		producers: map[int64]sequence.State{},
	}
}

func (p *partition) activeSegment() *segment { return p.segments[len(p.segments)-1] }

// segmentEndOffset is the offset after the i-th segment.
func (p *partition) segmentEndOffset(i int) int64 {
	if i+1 < len(p.segments) {
		return p.segments[i+1].base
	}
	return p.next
}

// addBatch appends a batch to the active segment.
func (p *partition) addBatch(b store.StoredBatch) {
	seg := p.activeSegment()
	seg.batches = append(seg.batches, b)
	seg.bytes += int64(len(b.Bytes))
	p.next = b.LastOffset + 1
}

// batchesFrom copies the batches that hold records from offset on.
func (p *partition) batchesFrom(offset int64) iter.Seq[store.StoredBatch] {
	return func(yield func(store.StoredBatch) bool) {
		for _, seg := range p.segments {
			for _, b := range seg.batches {
				if b.LastOffset < offset {
					continue
				}
				b.Bytes = bytes.Clone(b.Bytes)
				if b.Producer != nil {
					b.Producer = new(*b.Producer)
				}
				if !yield(b) {
					return
				}
			}
		}
	}
}

func (p *partition) bounds() store.Bounds {
	return store.Bounds{Earliest: p.earliest, HighWatermark: p.next, TopicID: p.topic.ID, Holes: p.countErased(p.earliest, p.next) > 0, Closed: p.topic.isClosed()}
}

// Read gives batches, from the one that holds the offset until the bounds of r are reached.
func (s *Store) Read(ctx context.Context, r store.Read) (out store.Records, err error) {
	err = s.withPartition(ctx, r.Partition, func(p *partition) error {
		if err := p.bounds().Check(r.Offset); err != nil {
			return err
		}
		out.Bounds = p.bounds()
		size, records := 0, int64(0)
		for b := range p.visibleBatchesFrom(r.Offset) {
			if len(out.Batches) > 0 && (records >= int64(r.MaxRecords) || size >= r.MaxBytes) {
				break
			}
			out.Batches = append(out.Batches, b)
			size += len(b.Bytes)
			records += b.LastOffset + 1 - max(b.BaseOffset, r.Offset)
		}
		out.Next = p.offsetAfterErasedRange(out.End(r.Offset))
		return nil
	})
	return out, err
}

// Bounds gives the ends of a partition.
func (s *Store) Bounds(ctx context.Context, name store.Partition) (b store.Bounds, err error) {
	err = s.withPartition(ctx, name, func(p *partition) error { b = p.bounds(); return nil })
	return b, err
}

// Headers describes batches, from the one that holds offset on.
func (s *Store) Headers(ctx context.Context, name store.Partition, offset int64, limit int) (out []store.BatchHeader, err error) {
	err = s.withPartition(ctx, name, func(p *partition) error {
		if err := p.bounds().Check(offset); err != nil {
			return err
		}
		for b := range p.batchesFrom(offset) {
			if out = append(out, p.headerWithErasedCount(b.BatchHeader)); len(out) >= limit {
				break
			}
		}
		return nil
	})
	return out, err
}
