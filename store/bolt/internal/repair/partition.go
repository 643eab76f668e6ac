package repair

import (
	"fmt"
	"slices"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/keyindex"
	"github.com/oncelog/oncelog/store/bolt/internal/layout"
	"github.com/oncelog/oncelog/store/bolt/internal/producers"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/segments"
)

// A partition holds what the surviving rows say about one partition.
type partition struct {
	*rebuild
	uid          uint64
	name         store.Partition
	segmentBytes int64

	stored     layout.Partition
	segments   []segments.Segment // never empty; only their base offsets are reliable before writeSegments
	erased     records.Holes
	lost       records.Holes // the offsets that this repair has given up
	end        int64
	eventCount uint64

	// snapshots are the intact ones. The first is the base of the history, and is the zero value if that is the
	// partition's beginning.
	snapshots   []producers.Snapshot
	lacksEvents bool
	gaps        []*gap // sorted
}

func (p *partition) String() string {
	return fmt.Sprintf("topic %q partition %d", p.name.Topic, p.name.Number)
}

func (p *partition) firstOffset() int64 { return p.segments[0].Base }

func (p *partition) key(offset int64) []byte { return row.OffsetKey(p.uid, offset) }

// inspectPartitions finds out where each partition begins and ends, and which events it lacks. It writes nothing.
func (r *rebuild) inspectPartitions() error {
	if r.lostRows[row.InSegments] {
		err := r.eachKeyedRange(func(p *partition, offsets records.Span, _ *keyindex.Entry) {
			p.end = max(p.end, offsets.To)
		})
		if err != nil {
			return err
		}
	}

	if err := r.forEachPartition((*partition).inspect); err != nil {
		return err
	}
	if !slices.ContainsFunc(r.partitions, func(p *partition) bool { return len(p.gaps) > 0 }) {
		return nil
	}
	return r.eachKeyedRange((*partition).noteKey)
}

func (p *partition) inspect() error {
	for _, step := range []func() error{p.readSegments, p.findStart, p.readErased, p.readSnapshots} {
		if err := step(); err != nil {
			return err
		}
	}

	if p.lostRows[row.InSegments] && p.lostRows[row.InHistory] {
		p.extendToLastRow()
	}
	p.findGaps()
	return nil
}

func (p *partition) readErased() error {
	for k, sealed := range p.out.rowsOf(row.InErased, p.uid) {
		erased := records.Span{From: row.OffsetOf(k)}
		if err := row.DecodeSealed(k, sealed, &erased.To); err != nil {
			return err
		}
		p.erased = p.erased.With(erased)
		p.end = max(p.end, erased.To)
	}
	return nil
}

// repairPartitions makes the rows of each partition agree with each other, and with the named producers.
func (r *rebuild) repairPartitions() error { return r.forEachPartition((*partition).repair) }

func (p *partition) repair() error {
	state, err := p.settleProducers()
	if err != nil {
		return err
	}

	for _, step := range []func() error{
		p.deleteTrimmedRows,
		func() error { return p.repairHistory(state) },
		func() error { return p.expireLostNames(state) },
		p.repairRecordsAndSegments,
		func() error { return p.deleteDanglingBookmarks(state) },
		p.deleteDanglingPositions,
		p.repairStream,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return p.out.put(row.InPartitions, row.UIDKey(p.uid), row.Encode(p.stored))
}

// deleteTrimmedRows deletes what lies below the first segment.
func (p *partition) deleteTrimmedRows() error {
	first := p.key(p.firstOffset())
	for _, b := range []row.Bucket{row.InSegments, row.InBatches, row.InErased} {
		if err := p.out.deleteRange(b, row.UIDKey(p.uid), first); err != nil {
			return err
		}
	}

	// A computed segment can begin inside an erased range, whose row has just been deleted.
	if erased, ok := p.erased.Around(p.firstOffset()); ok {
		return p.out.put(row.InErased, first, row.Encode(erased.To))
	}
	return nil
}
