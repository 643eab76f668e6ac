package memory

import (
	"bytes"
	"context"
	"iter"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// A partition is one log. It holds contiguous segments of batches, and each producer's sequence state as of the
// last batch.
type partition struct {
	topic         *topic
	name          store.Partition
	creationOrder int64 // numbers all partitions of the store in the order of their creation
	earliest      int64 // the log start offset, which may lie inside a batch
	next          int64 // the high watermark
	segments      []*segment
	// Sequence state by producer ID, including tombstones of expired producers.
	producers map[int64]sequence.State
	bookmarks map[int64]store.Bookmark // the latest bookmark of each named producer, by producer ID
	// droppedTombstones summarises the expired producers that were forgotten to stay within MaxTombstones.
	droppedTombstones forgottenProducers
	snapshots         []*producerSnapshot // sorted by offset
	// How often a producer has expired or been forgotten since the last producer snapshot.
	expiries int64
	erased   map[int64]bool // the set of offsets whose records have been erased
	// Producer state for the Durable Streams protocol, or nil if there is none yet.
	writers *streamWriterState
}

type segment struct {
	base      int64
	createdAt int64
	bytes     int64
	batches   []store.StoredBatch
}

func newPartition(t *topic, index int, creationOrder, nowMs int64) *partition {
	return &partition{
		topic:         t,
		name:          store.Partition{Topic: t.Name, Number: index},
		creationOrder: creationOrder,
		segments:      []*segment{{createdAt: nowMs}},
		producers:     map[int64]sequence.State{},
		bookmarks:     map[int64]store.Bookmark{},
	}
}

func (p *partition) activeSegment() *segment { return p.segments[len(p.segments)-1] }

// segmentEndOffset returns the offset after the last record of segment i.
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

// batchesFrom iterates over copies of the batches that contain records at or after offset.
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
	return store.Bounds{
		Earliest:      p.earliest,
		HighWatermark: p.next,
		TopicID:       p.topic.ID,
		Holes:         p.countErasedRecords(p.earliest, p.next) > 0,
		Closed:        p.topic.isClosed(),
	}
}

// Read returns batches, starting with the one that contains r.Offset, until r.MaxRecords or r.MaxBytes is
// reached.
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

// Bounds returns the start and end offsets of a partition.
func (s *Store) Bounds(ctx context.Context, name store.Partition) (b store.Bounds, err error) {
	err = s.withPartition(ctx, name, func(p *partition) error { b = p.bounds(); return nil })
	return b, err
}

// Headers returns the headers of up to limit batches, starting with the batch that contains offset.
func (s *Store) Headers(
	ctx context.Context,
	name store.Partition,
	offset int64,
	limit int,
) (out []store.BatchHeader, err error) {
	err = s.withPartition(ctx, name, func(p *partition) error {
		if err := p.bounds().Check(offset); err != nil {
			return err
		}

		for b := range p.batchesFrom(offset) {
			out = append(out, p.headerWithErasedCount(b.BatchHeader))
			if len(out) >= limit {
				break
			}
		}
		return nil
	})
	return out, err
}
