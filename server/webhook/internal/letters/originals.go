package letters

import (
	"context"
	"math"
	"time"

	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/store"
)

// compareOriginalsTimeout limits how long a request that lists dead letters may spend reading their original
// records for comparison.
const compareOriginalsTimeout = 5 * time.Second

// FindMismatched finds the dead letters that no longer point to the record of t that they were created from.
// That can happen when a topic is copied between servers, which may change its offsets. The dead letters must be
// sorted by original position. A record that cannot be read is treated as trimmed.
func FindMismatched(
	ctx context.Context, engine store.Engine, reader *pages.Reader, t *store.Topic, sorted []*DeadLetter,
) map[*DeadLetter]bool {
	ctx, cancel := context.WithTimeout(ctx, compareOriginalsTimeout)
	defer cancel()

	differing := map[*DeadLetter]bool{}
	bounds, lookup := map[int]store.Bounds{}, store.NewBoundsLookup(engine, t.Name)
	for i, l := range sorted {
		if at := l.Original; l.loadMatch(t.ID) == nil && ctx.Err() == nil {
			b, known := bounds[at.Partition]
			if !known {
				var err error
				if b, err = lookup.Of(ctx, at.Partition); err != nil {
					// Treat all records of an unreadable partition as trimmed.
					b.Earliest, b.HighWatermark = math.MaxInt64, math.MaxInt64
				}
				bounds[at.Partition] = b
			}
			differing[l] = at.Offset >= b.HighWatermark
			if !differing[l] && at.Offset >= b.Earliest {
				compareWithOriginals(ctx, reader, t, sorted[i:])
			}
		}

		if result := l.loadMatch(t.ID); result != nil {
			differing[l] = !result.MatchesRecord
		} else if !l.MatchesRecord(nil) {
			differing[l] = true
		}
	}
	return differing
}

// compareWithOriginals reads one page of t, starting at the first dead letter's original offset. For each
// dead letter whose original offset falls in that page, it caches whether the dead letter matches the record
// there.
func compareWithOriginals(ctx context.Context, reader *pages.Reader, t *store.Topic, sorted []*DeadLetter) {
	from := sorted[0].Original
	page, release, err := reader.Read(ctx, t.Name, store.Partition{Topic: t.Name, Number: from.Partition}, from.Offset)
	if err != nil {
		return
	}
	defer release()

	results := map[bool]*matchResult{false: {TopicID: t.ID}, true: {TopicID: t.ID, MatchesRecord: true}}
	// compareUpTo consumes the dead letters that point to offsets below before, and caches whether each matches
	// its original record. r is the only record left in that range, so any other original has been deleted.
	compareUpTo := func(before int64, r *pages.Record) {
		for ; len(sorted) > 0; sorted = sorted[1:] {
			l := sorted[0]
			if l.Original.Partition != from.Partition || l.Original.Offset >= before {
				return
			}
			if r != nil && r.Offset == l.Original.Offset {
				l.cacheMatch(results[l.MatchesRecord(&r.Record)])
			} else {
				l.cacheMatch(results[l.MatchesRecord(nil)])
			}
		}
	}

	all, _ := pages.Each(&page, from.Offset, func(r *pages.Record) bool {
		compareUpTo(r.Offset+1, r)
		return true
	})
	if all {
		compareUpTo(page.End(from.Offset), nil)
	}
}
