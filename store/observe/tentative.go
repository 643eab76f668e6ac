package observe

import (
	"time"

	"github.com/oncelog/oncelog/store"
)

// tentativeGrace is how long the sequence errors of [store.Unit.Tentative] appends are ignored. A healthy producer sends the
// refused batch alone right away, but another sender may repeat its whole request forever.
const tentativeGrace = 10 * time.Second

// tentativeRefusals describes a series of such errors in one partition. It ends when a batch of the same epoch is
// stored, or is refused alone.
type tentativeRefusals struct {
	epoch int64
	since time.Time
}

func (s *producerStats) endTentativeRefusals(epoch int64) {
	if s.tentative != nil && s.tentative.epoch == epoch {
		s.tentative = nil
	}
}

// shouldCountRefusal takes note of a sequence error, and reports whether it counts.
func (e *Engine) shouldCountRefusal(a *store.Append, isTentative bool) bool {
	e.mu.Lock()
	defer e.mu.Unlock()

	stats := e.producers.getOrCreate(producerKey{a.Partition, a.Producer.ID})
	if !isTentative {
		stats.endTentativeRefusals(a.Producer.Epoch)
		return true
	}

	if stats.tentative == nil || stats.tentative.epoch != a.Producer.Epoch {
		stats.tentative = &tentativeRefusals{epoch: a.Producer.Epoch, since: time.Now()}
	}
	return time.Since(stats.tentative.since) >= tentativeGrace
}
