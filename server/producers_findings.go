package server

import (
	"context"
	"slices"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/server/internal/traits"
	"github.com/oncelog/oncelog/store"
)

// This file serves withFindings of GET /producers. The ordinary list lacks the producers that have stored nothing or
// have expired, and its first page may lack others that need attention.

// A troubledProducer sums up the findings about one producer.
type troubledProducer struct {
	// summary has no partitions if the producer has no state, and then describes its last refused batch.
	summary store.ProducerSummary

	hasOpenFinding bool
	hasGap         bool
	hasStored      bool // a finding shows that the producer has stored batches
}

// findTroubledProducers returns the producers that have a finding in the query's topic and partition. They have
// no state until [producerListQuery.findPage] finds some. now is the store's time.
func (p *producerListQuery) findTroubledProducers(st store.Engine, now time.Time) map[int64]*troubledProducer {
	clockAhead := status.ClockAhead(st)
	troubled := map[int64]*troubledProducer{}

	for _, f := range status.ProducerFindings(st, now.Add(-clockAhead)) {
		if !p.matchesPartition(f.Partition) {
			continue
		}
		if troubled[f.Producer.ID] == nil {
			troubled[f.Producer.ID] = &troubledProducer{}
		}
		troubled[f.Producer.ID].add(f, clockAhead)
	}
	return troubled
}

func (t *troubledProducer) add(f status.ProducerFinding, clockAhead time.Duration) {
	t.hasOpenFinding = t.hasOpenFinding || f.IsOpen
	t.hasGap = t.hasGap || f.Code == store.CodeOutOfOrderSequence
	t.hasStored = t.hasStored || f.Code == store.CodeProducerExpired || f.ExpectedSeq > 0 || f.Over || f.Continued

	t.summary.ID, t.summary.Epoch = f.Producer.ID, max(t.summary.Epoch, f.Producer.Epoch)
	if refusedAt := f.At.Add(clockAhead); refusedAt.After(t.summary.LastTimestamp) {
		t.summary.LastTimestamp = refusedAt
		t.summary.Newest = store.NewestBatch{Partition: f.Partition, Seq: -1, Offset: -1}
	}
}

// listTroubled returns the first of the troubled producers that match the query, and whether there are more.
func (p *producerListQuery) listTroubled(
	ctx context.Context, st store.Engine, now time.Time, troubled map[int64]*troubledProducer,
) (listed []openapi.ProducerWithFinding, hasMore bool) {
	listed = []openapi.ProducerWithFinding{}
	for _, row := range p.sortTroubled(status.OutcomesOf(st), now, troubled) {
		// A gateway may have to ask Kafka for the name, so the search comes last, and ends when the client has gone.
		if ctx.Err() != nil || !p.matchesSearch(st, row.ID) || wasProducerDeleted(ctx, st, row.ID) {
			continue
		}
		if len(listed) == p.limit {
			return listed, true
		}

		listed = append(listed, openapi.ProducerWithFinding{
			Name:          status.NameOf(st, row.ID),
			PID:           row.ID,
			Epoch:         row.Epoch,
			Partitions:    row.Partitions,
			HasExpired:    row.Partitions == 0 && troubled[row.ID].hasStored,
			Topic:         row.Newest.Partition.Topic,
			Partition:     row.Newest.Partition.Number,
			NextSeq:       row.Newest.Seq + 1,
			LastTimestamp: codec.FormatTime(row.LastTimestamp),
			Counters:      openapi.ProducerCounters(row.counters),
		})
	}
	return listed, false
}

// sortTroubled returns the rows of the producers with an open finding, and then those of the producers that have left a
// gap and have no state. Each group is in the query's order, and has only the rows that pass the filters pid and state.
func (p *producerListQuery) sortTroubled(
	o store.Outcomes, now time.Time, troubled map[int64]*troubledProducer,
) []producerListRow {
	var open, past []producerListRow
	for _, t := range troubled {
		row := p.newRow(o, &t.summary, true)
		switch {
		case !p.matchesIDAndState(&row, now):
		case t.hasOpenFinding:
			open = append(open, row)
		case t.hasGap && row.Partitions == 0:
			past = append(past, row)
		}
	}

	bySortKey := func(a, b producerListRow) int { return slices.Compare(a.sortKey[:], b.sortKey[:]) }
	slices.SortFunc(open, bySortKey)
	slices.SortFunc(past, bySortKey)
	return append(open, past...)
}

// wasProducerDeleted reports whether an ID that was valid belongs to a named producer that has since been deleted. On
// Kafka, that looks like the ID of another caller, so it returns false there.
func wasProducerDeleted(ctx context.Context, st store.Engine, id int64) bool {
	return !traits.Of(st).LimitedMetadata && store.CodeOf(st.MayUse(ctx, id, "")) == store.CodeUnknownProducerID
}
