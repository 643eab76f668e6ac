package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/store"
)

const (
	// looksPerPeriod is how often the consumers are looked at within [Config.StuckAfter].
	looksPerPeriod = 5
	// maxStuck and maxStuckOfConsumer limit the findings: a broken worker can be stuck in a thousand partitions.
	maxStuck           = 50
	maxStuckOfConsumer = 8
)

// stuckConsumers finds the partitions in which workers are busy without getting anywhere, as they are when a handler
// fails on the same record again and again. A consumer without workers is not stuck: it may run only at night.
type stuckConsumers struct {
	lagging  map[consumerPartition]standstill // as of the last look
	findings atomic.Pointer[[]openapi.Finding]
}

type consumerPartition struct {
	topic, consumer string
	partition       int
}

// standstill is a position that lags, and has not moved since it was first seen.
type standstill struct {
	offset, generation int64
	// firstUse and lastUse are the looks at which it was in use. They are zero until then, and after a period without.
	firstUse, lastUse time.Time
}

// watchConsumers has a timer of its own, because a look at a cluster can take longer than an event may wait.
func (m *Monitor) watchConsumers() {
	if m.config.Draining.Err() != nil {
		return
	}
	if st, _ := m.config.State(); st != nil {
		ctx, cancel := context.WithTimeout(m.config.Draining, max(m.config.StuckAfter, time.Minute))
		m.stuck.look(ctx, st, m.config.Now(), m.config.StuckAfter)
		cancel()
	}
	time.AfterFunc(m.config.StuckAfter/looksPerPeriod, m.watchConsumers)
}

func (w *stuckConsumers) look(ctx context.Context, st store.Engine, now time.Time, period time.Duration) {
	lagging := map[consumerPartition]standstill{}
	var findings []openapi.Finding
	allConsumers(ctx, st, func(c *store.Consumer) {
		found := 0
		for i := range c.Partitions {
			p := &c.Partitions[i]
			if p.Lag == 0 || strings.HasPrefix(c.Topic, store.TrialPrefix) {
				continue
			}
			at := consumerPartition{c.Topic, c.Name, p.Partition}
			s := w.follow(at, p, now, period)
			lagging[at] = s
			if s.lastUse.Sub(s.firstUse) >= period && found < maxStuckOfConsumer {
				findings = append(findings, stuckFinding(c, p, s.firstUse))
				found++
			}
		}
	})
	slices.SortStableFunc(findings, func(a, b openapi.Finding) int { return cmp.Compare(a.Since, b.Since) })
	w.lagging = lagging
	w.findings.Store(&findings)
}

// follow returns what is known of a position that lags after this look.
func (w *stuckConsumers) follow(at consumerPartition, p *store.ConsumerPosition, now time.Time, period time.Duration) standstill {
	s, known := w.lagging[at]
	inUse := p.Holder != "" || known && p.Generation != s.generation // a worker that fails may hold it only for a moment
	if s.offset != p.NextOffset || !inUse && now.Sub(s.lastUse) >= period {
		s = standstill{offset: p.NextOffset}
	}
	s.generation = p.Generation
	if inUse {
		s.firstUse, s.lastUse = cmp.Or(s.firstUse, now), now
	}
	return s
}

func stuckFinding(c *store.Consumer, p *store.ConsumerPosition, since time.Time) openapi.Finding {
	return openapi.Finding{
		Level: LevelAttention, Code: CodeConsumerStuck, Topic: c.Topic, Consumer: c.Name, Since: codec.FormatTime(since),
		Partition: new(p.Partition), Offset: new(p.NextOffset),
		Sentence: fmt.Sprintf("The consumer %s is stuck at offset %d of %s/%d.", c.Name, p.NextOffset, c.Topic, p.Partition),
		Advice: "Its workers take the partition, but commit no progress, so the later records wait. Look at the workers' log. Fix the handler, " +
			"give the workers a dead-letter topic, or skip the record with oncelog consumers seek. If the work takes this long, raise --stuck-after.",
	}
}

// besides returns the findings of the last look, without those of pushes that the other findings call blocked.
func (w *stuckConsumers) besides(others []openapi.Finding) (out []openapi.Finding) {
	stuck := w.findings.Load()
	if stuck == nil {
		return nil
	}
	blocked := map[consumerPartition]bool{}
	for i := range others {
		if f := &others[i]; f.Code == CodePushBlocked {
			blocked[consumerPartition{topic: f.Topic, consumer: f.Consumer}] = true
		}
	}
	for _, f := range *stuck {
		if len(out) < maxStuck && !blocked[consumerPartition{topic: f.Topic, consumer: f.Consumer}] {
			out = append(out, f)
		}
	}
	return out
}
