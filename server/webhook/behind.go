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
	behindReads       = 32
	behindReadRecords = 1000
	behindReadBytes   = 512 << 10
)

// keySearch looks for earlier records with the key of a story's record.
type keySearch struct {
	in        *StoryRequest
	key       []byte
	earliest  int64
	readsLeft int
}

// nameBlockers tells each consumer for which the record waits which record of the same key it has to finish first. That is
// only a hint, so a read that fails leaves it out. The reads overwrite the story's record.
func (s *Service) nameBlockers(ctx context.Context, in *StoryRequest, st *story, consumers []storyConsumer, shown []openapi.StoryConsumer) {
	var waiting []int
	for i := range shown {
		if shown[i].State == openapi.StoryWaiting && !shown[i].Filtered {
			waiting = append(waiting, i)
		}
	}
	if len(waiting) == 0 || st.record.Key == nil {
		return
	}
	b, err := s.engine.Bounds(ctx, in.Partition)
	if err != nil {
		return
	}
	search := keySearch{in: in, key: bytes.Clone(st.record.Key), earliest: b.Earliest, readsLeft: behindReads}
	// The nearest go first, so that a consumer that is far behind does not use up the reads.
	slices.SortFunc(waiting, func(a, b int) int { return cmp.Compare(consumers[b].at.NextOffset, consumers[a].at.NextOffset) })
	for _, i := range waiting {
		shown[i].Behind = search.firstUnfinished(&consumers[i].at, st.view.push(pushID{st.topic.ID, consumers[i].name}))
	}
}

// firstUnfinished returns the offset of the key's first record that a consumer still has to process, if it finds one before
// the story's record. p is the consumer's push, or nil.
func (k *keySearch) firstUnfinished(at *store.ConsumerPosition, p *pushSetting) (found *int64) {
	before := offsets.Of(offsets.Range{First: max(at.NextOffset, k.earliest), Last: k.in.Offset - 1})
	for open := before.Without(at.Done); found == nil && !open.Empty() && k.readsLeft > 0; k.readsLeft-- {
		_, from := open.Gap(-1) // where its first range begins
		page, err := k.in.Read(store.Read{
			Partition: k.in.Partition, Offset: from, MaxRecords: int(min(behindReadRecords, k.in.Offset-from)), MaxBytes: behindReadBytes,
		})
		if err != nil {
			return nil
		}
		_, err = pages.Each(&page, from, func(r *pages.Record) bool {
			if r.Key != nil && bytes.Equal(r.Key, k.key) && open.Contains(r.Offset) && (p == nil || p.target == nil || p.target.Matches(&r.Record)) {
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
