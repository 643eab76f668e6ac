package webhook

import (
	"context"
	"math"
	"time"

	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/store"
)

// compareOriginalsTimeout limits how long a request that lists dead letters may spend reading their original
// records for comparison.
const compareOriginalsTimeout = 5 * time.Second

// findMismatchedDeadLetters finds the dead letters that no longer point to the record that they were created
// from. That can happen when a topic is copied between servers, which may change its offsets. The dead letters
// must be sorted by original position. A record that cannot be read is treated as trimmed.
func (s *Service) findMismatchedDeadLetters(ctx context.Context, t *store.Topic, sorted []*letters.DeadLetter) map[*letters.DeadLetter]bool {
	ctx, cancel := context.WithTimeout(ctx, compareOriginalsTimeout)
	defer cancel()
	differing := map[*letters.DeadLetter]bool{}
	bounds := map[int]store.Bounds{}
	for i, l := range sorted {
		if at := l.Original; l.CachedMatch(t.ID) == nil && ctx.Err() == nil {
			b, known := bounds[at.Partition]
			if !known {
				var err error
				if b, err = s.engine.Bounds(ctx, store.Partition{Topic: t.Name, Number: at.Partition}); err != nil {
					b.Earliest, b.HighWatermark = math.MaxInt64, math.MaxInt64 // treat all records of an unreadable partition as trimmed
				}
				bounds[at.Partition] = b
			}
			if differing[l] = at.Offset >= b.HighWatermark; !differing[l] && at.Offset >= b.Earliest {
				s.compareDeadLettersWithOriginals(ctx, t, sorted[i:])
			}
		}
		if result := l.CachedMatch(t.ID); result != nil {
			differing[l] = !result.MatchesRecord
		} else if !l.MatchesRecord(nil) {
			differing[l] = true
		}
	}
	return differing
}

// compareDeadLettersWithOriginals reads one page of t, starting at the first dead letter's original offset. For each
// dead letter whose original offset falls in that page, it caches whether the dead letter matches the record
// there.
func (s *Service) compareDeadLettersWithOriginals(ctx context.Context, t *store.Topic, sorted []*letters.DeadLetter) {
	from := sorted[0].Original
	page, release, err := s.pages.Read(ctx, t.Name, store.Partition{Topic: t.Name, Number: from.Partition}, from.Offset)
	if err != nil {
		return
	}
	defer release()
	results := map[bool]*letters.MatchResult{false: {TopicID: t.ID}, true: {TopicID: t.ID, MatchesRecord: true}}
	// compareUpTo consumes the dead letters that point to offsets below before, and caches whether each matches
	// its original record. r is the only record left in that range, so any other original has been deleted.
	compareUpTo := func(before int64, r *pages.Record) {
		for ; len(sorted) > 0 && sorted[0].Original.Partition == from.Partition && sorted[0].Original.Offset < before; sorted = sorted[1:] {
			if l := sorted[0]; r != nil && r.Offset == l.Original.Offset {
				l.CacheMatch(results[l.MatchesRecord(&r.Record)])
			} else {
				l.CacheMatch(results[l.MatchesRecord(nil)])
			}
		}
	}
	if all, _ := pages.Each(&page, from.Offset, func(r *pages.Record) bool { compareUpTo(r.Offset+1, r); return true }); all {
		compareUpTo(page.End(from.Offset), nil)
	}
}
