package webhook

import (
	"context"
	"math"
	"time"

	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/store"
)

// compareOriginalsTimeout is how long a list of letters may take to read their records.
const compareOriginalsTimeout = 5 * time.Second

// findMismatchedDeadLetters returns those of a topic's letters whose record is not at their origin. The letters are sorted by origin.
// If a record cannot be read, its letter counts like one whose record has been trimmed.
func (s *Service) findMismatchedDeadLetters(ctx context.Context, t *store.Topic, sorted []*letters.Letter) map[*letters.Letter]bool {
	ctx, cancel := context.WithTimeout(ctx, compareOriginalsTimeout)
	defer cancel()
	differing := map[*letters.Letter]bool{}
	bounds := map[int]store.Bounds{}
	for i, l := range sorted {
		if at := l.Original; l.Remembered(t.ID) == nil && ctx.Err() == nil {
			b, known := bounds[at.Partition]
			if !known {
				var err error
				if b, err = s.engine.Bounds(ctx, store.Partition{Topic: t.Name, Number: at.Partition}); err != nil {
					b.Earliest, b.HighWatermark = math.MaxInt64, math.MaxInt64 // as if all were trimmed
				}
				bounds[at.Partition] = b
			}
			if differing[l] = at.Offset >= b.HighWatermark; !differing[l] && at.Offset >= b.Earliest {
				s.compareWithPageOfOriginals(ctx, t, sorted[i:])
			}
		}
		if verdict := l.Remembered(t.ID); verdict != nil {
			differing[l] = !verdict.StandsFor
		} else if !l.StandsFor(nil) {
			differing[l] = true
		}
	}
	return differing
}

// compareWithPageOfOriginals reads from the origin of the first letter on, and gives a verdict to each letter whose origin it covers.
func (s *Service) compareWithPageOfOriginals(ctx context.Context, t *store.Topic, sorted []*letters.Letter) {
	from := sorted[0].Original
	page, release, err := s.pages.Read(ctx, t.Name, store.Partition{Topic: t.Name, Number: from.Partition}, from.Offset)
	if err != nil {
		return
	}
	defer release()
	verdicts := map[bool]*letters.Verdict{false: {TopicID: t.ID}, true: {TopicID: t.ID, StandsFor: true}}
	// judge takes the letters whose origin is before an offset. Only that of the record, if any, is not a hole.
	compareUpTo := func(before int64, r *pages.Record) {
		for ; len(sorted) > 0 && sorted[0].Original.Partition == from.Partition && sorted[0].Original.Offset < before; sorted = sorted[1:] {
			if l := sorted[0]; r != nil && r.Offset == l.Original.Offset {
				l.Remember(verdicts[l.StandsFor(&r.Record)])
			} else {
				l.Remember(verdicts[l.StandsFor(nil)])
			}
		}
	}
	if all, _ := pages.Each(&page, from.Offset, func(r *pages.Record) bool { compareUpTo(r.Offset+1, r); return true }); all {
		compareUpTo(page.End(from.Offset), nil)
	}
}
