package webhook

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/offsets"
)

// A delivery trace searches for an earlier record with the same key that holds up the traced record. These
// constants limit that search: the total number of reads for all consumers, and the size of each read.
const (
	maxBlockerSearchReads = 32
	maxBlockerReadRecords = 1000
	maxBlockerReadBytes   = 512 << 10
)

// A blockingRecordSearch scans a partition for earlier records that have the same key as the traced record.
// Records with the same key are delivered in order, so an unprocessed one blocks the traced record.
type blockingRecordSearch struct {
	request   *StoryRequest
	key       []byte
	earliest  int64
	readsLeft int
}

// findBlockingRecords explains why consumers have not processed the traced record yet. For each waiting
// consumer, it sets the Behind field to the offset of the earliest unprocessed record with the same key. The
// field is only a hint, so it stays unset if a read fails. It also sets ParentBlockedBy.
//
// The reads reuse the buffer that holds trace.record, so the caller must not use that record afterwards.
func (s *Service) findBlockingRecords(
	ctx context.Context,
	in *StoryRequest,
	trace *deliveryStory,
	consumers []tracedConsumer,
	shown []openapi.StoryConsumer,
) {
	var waiting []int
	for i := range shown {
		if shown[i].State == openapi.StoryWaiting && !shown[i].Filtered {
			waiting = append(waiting, i)
			shown[i].ParentBlockedBy = s.findFailureInParent(trace, &consumers[i])
		}
	}
	if len(waiting) == 0 || trace.record.Key == nil {
		return
	}

	b, err := s.engine.Bounds(ctx, in.Partition)
	if err != nil {
		return
	}
	search := blockingRecordSearch{
		request:   in,
		key:       bytes.Clone(trace.record.Key),
		earliest:  b.Earliest,
		readsLeft: maxBlockerSearchReads,
	}

	// Search first for the consumers whose committed offsets are closest to the traced record, so that a
	// consumer with a large lag does not use up the shared read budget.
	slices.SortFunc(waiting, func(a, b int) int {
		return cmp.Compare(consumers[b].position.NextOffset, consumers[a].position.NextOffset)
	})
	for _, i := range waiting {
		p := trace.settings.getPush(consumerID{trace.topic.ID, consumers[i].name})
		shown[i].Behind = search.findBlockingOffset(&consumers[i].position, p)
	}
}

// findBlockingOffset returns the offset of the earliest record that has the searched key, precedes the
// traced record, and has not been processed by the consumer. It returns nil if it finds none within the read
// budget. If the consumer has a push subscription p, records that the push filters out are ignored.
func (s *blockingRecordSearch) findBlockingOffset(at *store.ConsumerPosition, p *pushSetting) (found *int64) {
	before := offsets.Of(offsets.Range{First: max(at.NextOffset, s.earliest), Last: s.request.Offset - 1})
	for open := before.Without(at.Done); found == nil && !open.Empty() && s.readsLeft > 0; s.readsLeft-- {
		_, from := open.Gap(-1) // the lowest unprocessed offset that is left to scan
		page, err := s.request.Read(store.Read{
			Partition:  s.request.Partition,
			Offset:     from,
			MaxRecords: int(min(maxBlockerReadRecords, s.request.Offset-from)),
			MaxBytes:   maxBlockerReadBytes,
		})
		if err != nil {
			return nil
		}

		_, err = pages.Each(&page, from, func(r *pages.Record) bool {
			isOpenWithSameKey := r.Key != nil && bytes.Equal(r.Key, s.key) && open.Contains(r.Offset)
			unfiltered := p == nil || p.target == nil
			if isOpenWithSameKey && (unfiltered || p.target.Matches(&r.Record)) {
				found = new(r.Offset)
			}
			return found == nil
		})
		if err != nil {
			return nil
		}
		open = open.From(page.End(from))
	}
	return found
}

// findFailureThatBlocksPush returns the offset of an earlier record that a push keeps retrying, if that holds up all
// later records of the traced record's partition. It returns nil otherwise, and for a consumer that is no push.
func (s *Service) findFailureThatBlocksPush(trace *deliveryStory, id consumerID) *int64 {
	f := s.findFailureBefore(trace, id, trace.position.Partition, trace.position.Offset)
	if f == nil || !f.BlocksPartition() {
		return nil
	}
	return &f.Offset
}

// findFailureInParent returns the offset of a record that a push keeps retrying, if the traced record is in an added
// partition that waits for it. It returns nil otherwise.
func (s *Service) findFailureInParent(trace *deliveryStory, c *tracedConsumer) *int64 {
	wait := c.position.WaitsFor
	if wait.IsZero() {
		return nil
	}

	f := s.findFailureBefore(trace, consumerID{trace.topic.ID, c.name}, wait.Parent, wait.Before)
	if f == nil {
		return nil
	}
	return &f.Offset
}

// findFailureBefore returns the first record of a partition that a running push keeps retrying, or nil if there is none
// before an offset.
func (s *Service) findFailureBefore(trace *deliveryStory, id consumerID, partition int, offset int64) *push.Failure {
	w := s.getWorker(id)
	if w == nil || trace.settings.getPauseState(id).reason(&trace.topic) != "" {
		return nil
	}

	activity := w.Activity()[partition]
	if activity.Failing == 0 || activity.Lowest.Offset >= offset {
		return nil
	}
	return &activity.Lowest
}
