package server

import (
	"context"

	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/server/internal/traits"
	"github.com/oncelog/oncelog/store"
)

// A tailSearch finds the offset at which the last records of a partition begin. Kafka's transactions and erased records
// leave gaps in the offsets, so it counts the records, going backwards in growing steps.
type tailSearch struct {
	partition     store.Partition
	earliest, end int64
	start         int64 // the records from this offset on have been counted; the result once the search is done
	missing       int64 // how many records are still needed
}

// newTailSearch begins a search for the last n records. If there are no gaps, or too many records to count, it subtracts
// n from the end and is done.
func newTailSearch(st store.Engine, p store.Partition, b *store.Bounds, n int64) tailSearch {
	hasGaps := b.Holes || traits.Of(st).SparseOffsets
	if !hasGaps || n > store.MaxReadRecords {
		return tailSearch{start: max(b.Earliest, b.HighWatermark-n)}
	}

	end := max(b.Earliest, b.HighWatermark)
	return tailSearch{partition: p, earliest: b.Earliest, end: end, start: end, missing: n}
}

func (s *tailSearch) isDone() bool { return s.missing == 0 || s.start == s.earliest }

// nextRange returns the offsets that the next step reads. Each step doubles the distance from the end.
func (s *tailSearch) nextRange() store.ReadRange {
	length := max(s.missing, s.end-s.start)
	return store.ReadRange{Partition: s.partition.Number, From: max(s.earliest, s.start-length), To: s.start}
}

// step counts the records in the next range. plan may be nil.
func (s *tailSearch) step(ctx context.Context, x *request.Exchange, st store.Engine, plan *store.ReadPlan) error {
	r := s.nextRange()
	s.start = r.From

	var found []int64 // the offsets that have a record, in ascending order
	for at := r.From; at < r.To; {
		read := store.Read{
			Partition:  s.partition,
			Offset:     at,
			MaxRecords: int(min(r.To-at, store.MaxReadRecords)),
			MaxBytes:   defaultReadBytes,
			Plan:       plan,
		}
		recs, err := x.ReadRecords(ctx, st, read, false)
		if err != nil {
			return err
		}
		if recs.End(at) == at { // the partition has become shorter, as when its topic is recreated
			s.missing = 0
			return nil
		}

		for i := range recs.Batches {
			first := max(at, recs.Batches[i].BaseOffset)
			last := min(recs.Batches[i].LastOffset, r.To-1)
			for offset := first; offset <= last; offset++ {
				found = append(found, offset)
			}
		}
		at = recs.End(at)
	}

	if surplus := int64(len(found)) - s.missing; surplus >= 0 {
		s.start = found[surplus]
	}
	s.missing = max(s.missing-int64(len(found)), 0)
	return nil
}

// runTailSearches completes one search for each partition of a topic. All take their first step before any takes its
// second, so that a gateway can fetch the records for each round together.
func runTailSearches(ctx context.Context, x *request.Exchange, bounds *topicBounds, searches []tailSearch) error {
	for {
		var round []store.ReadRange
		for i := range searches {
			if !searches[i].isDone() {
				round = append(round, searches[i].nextRange())
			}
		}
		if len(round) == 0 {
			return nil
		}

		for i, r := range round {
			plan := bounds.planRead(round[i:], defaultReadBytes)
			if err := searches[r.Partition].step(ctx, x, bounds.engine, plan); err != nil {
				return err
			}
		}
	}
}
