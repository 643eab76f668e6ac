package webhook

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/offsets"
)

// How much a story reads, for all consumers together, to find the records that its own waits behind.
const (
	maxBlockerSearchReads = 32
	maxBlockerReadRecords = 1000
	maxBlockerReadBytes   = 512 << 10
)

// blockingRecordSearch looks for earlier records with the key of a story's record.
type blockingRecordSearch struct {
	request   *StoryRequest
	key       []byte
	earliest  int64
	readsLeft int
}

// fillBlockingOffsets tells each consumer for which the record waits which record of the same key it has to finish first. That is
// only a hint, so a read that fails leaves it out. The reads overwrite the story's record.
func (s *Service) fillBlockingOffsets(ctx context.Context, in *StoryRequest, trace *deliveryTrace, consumers []tracedConsumer, shown []openapi.StoryConsumer) {
	var waiting []int
	for i := range shown {
		if shown[i].State == openapi.StoryWaiting && !shown[i].Filtered {
			waiting = append(waiting, i)
		}
	}
	if len(waiting) == 0 || trace.record.Key == nil {
		return
	}
	b, err := s.engine.Bounds(ctx, in.Partition)
	if err != nil {
		return
	}
	search := blockingRecordSearch{request: in, key: bytes.Clone(trace.record.Key), earliest: b.Earliest, readsLeft: maxBlockerSearchReads}
	// The nearest go first, so that a consumer that is far behind does not use up the reads.
	slices.SortFunc(waiting, func(a, b int) int {
		return cmp.Compare(consumers[b].position.NextOffset, consumers[a].position.NextOffset)
	})
	for _, i := range waiting {
		shown[i].Behind = search.firstUnprocessedOffsetOfKey(&consumers[i].position, trace.settings.getPush(consumerID{trace.topic.ID, consumers[i].name}))
	}
}

// firstUnprocessedOffsetOfKey returns the offset of the key's first record that a consumer still has to process, if it finds one before
// the story's record. p is the consumer's push, or nil.
func (s *blockingRecordSearch) firstUnprocessedOffsetOfKey(at *store.ConsumerPosition, p *pushSetting) (found *int64) {
	before := offsets.Of(offsets.Range{First: max(at.NextOffset, s.earliest), Last: s.request.Offset - 1})
	for open := before.Without(at.Done); found == nil && !open.Empty() && s.readsLeft > 0; s.readsLeft-- {
		_, from := open.Gap(-1) // where its first range begins
		page, err := s.request.Read(store.Read{
			Partition: s.request.Partition, Offset: from, MaxRecords: int(min(maxBlockerReadRecords, s.request.Offset-from)), MaxBytes: maxBlockerReadBytes,
		})
		if err != nil {
			return nil
		}
		_, err = pages.Each(&page, from, func(r *pages.Record) bool {
			if r.Key != nil && bytes.Equal(r.Key, s.key) && open.Contains(r.Offset) && (p == nil || p.target == nil || p.target.Matches(&r.Record)) {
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
