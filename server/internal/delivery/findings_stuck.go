package delivery

import (
	"cmp"
	"fmt"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

// maxStuckFindings limits the findings of a consumer: a broken worker can be stuck in a thousand partitions.
const maxStuckFindings = 8

// stalledPartition is a position that lags, and has not moved since it was first seen.
type stalledPartition struct {
	offset, generation int64
	since              time.Time
	// firstUse and lastUse are the looks at which it was in use. They are zero until then, and after a period without.
	firstUse, lastUse time.Time
}

// findStuckPartitions finds the partitions in which workers are busy without getting anywhere, as they are when a handler fails on the
// same record again and again. A consumer without workers is not stuck; see [standing.stopped].
func (s *consumerStatus) findStuckPartitions(c *store.Consumer, sc *scan) (findings []openapi.Finding) {
	lagging := map[int]stalledPartition{}
	for i := range c.Partitions {
		p := &c.Partitions[i]
		if p.Lag == 0 {
			continue
		}
		stall, known := s.stalls[p.Partition]
		stall.update(p, known, sc)
		lagging[p.Partition] = stall
		if stall.lastUse.Sub(stall.firstUse) >= sc.stuckAfter && len(findings) < maxStuckFindings {
			findings = append(findings, s.newStuckFinding(p, stall.firstUse))
		}
	}
	s.stalls = lagging
	return findings
}

// update takes in a look. known says that the position lagged at the one before too.
func (s *stalledPartition) update(p *store.ConsumerPosition, wasLagging bool, sc *scan) {
	inUse := p.Holder != "" || wasLagging && p.Generation != s.generation // a worker that fails may hold it only for a moment
	if !wasLagging || s.offset != p.NextOffset {
		*s = stalledPartition{offset: p.NextOffset, since: sc.now}
	} else if !inUse && sc.now.Sub(s.lastUse) >= sc.stuckAfter {
		s.firstUse, s.lastUse = time.Time{}, time.Time{}
	}
	s.generation = p.Generation
	if inUse {
		s.firstUse, s.lastUse = cmp.Or(s.firstUse, sc.now), sc.now
	}
}

func (s *consumerStatus) newStuckFinding(p *store.ConsumerPosition, since time.Time) openapi.Finding {
	// The server cannot see whether the workers have a dead-letter topic, nor whether the handler fails or hangs.
	const remedy = " Look at the workers' log, and fix the handler. With a dead-letter topic, workers put a failing record aside by themselves. " +
		"If no dead letter will come, oncelog consumers seek can skip the record, but that leaves no copy. If the work takes this long, raise --stuck-after."
	advice := "Its workers take the partition, but commit no progress, so the later records wait." + remedy
	switch {
	case s.push != nil:
		advice = "Its push gets no further than this record. Only the server that sends it knows why, so on a cluster, " +
			"look at the other gateways' status pages. If the target takes this long, raise --stuck-after."
	case p.Holder != "" && !s.activeAt.After(since):
		advice = fmt.Sprintf("A worker holds the partition, but has given no sign of life since %s. It is busy with this record, or it has died. "+
			"At %s its lease ends, and another worker can take over.", codec.FormatTime(cmp.Or(s.activeAt, since)), codec.FormatTime(p.ExpiresAt))
	case !p.Done.Empty():
		advice = "Its workers have finished later records, but not this one, and the others with its key wait." + remedy
	}
	return openapi.Finding{
		Level: status.LevelAttention, Code: status.CodeConsumerStuck, Topic: s.id.topic, Consumer: s.id.name, Since: codec.FormatTime(since),
		Partition: new(p.Partition), Offset: new(p.NextOffset), Advice: advice,
		Sentence: fmt.Sprintf("The consumer %s is stuck at offset %d of %s/%d.", s.id.name, p.NextOffset, s.id.topic, p.Partition),
	}
}
