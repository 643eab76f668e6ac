package observe

import (
	"time"

	"github.com/oncelog/oncelog/store"
)

// countFencedWrite records a write that its [store.Fence] has stopped. Such a write counts once, under the partition
// of its first append. It uses none of the named producer's sequence numbers, so [Engine.Refusals] omits it.
func (e *Engine) countFencedWrite(u *store.Unit, refusal *store.SequenceError) {
	e.mu.Lock()
	defer e.mu.Unlock()

	e.counts.Fenced++

	// Without a current epoch, no name has this ID. It could be anybody's, so its producer must not get the blame.
	if refusal.CurrentEpoch == nil || len(u.Appends) == 0 {
		return
	}

	a := u.Appends[0]
	a.Producer = &store.ProducerSeq{ID: u.Fence.ID, Epoch: u.Fence.Epoch}
	for _, stats := range e.producerStatsForAppend(&a) {
		stats.Fenced++
	}
	e.troublesWithCode(store.CodeProducerFenced).add(&store.RefusedAppend{
		At:           time.Now().UTC(),
		Partition:    a.Partition,
		Producer:     *a.Producer,
		Count:        a.Batch.Count,
		Code:         store.CodeProducerFenced,
		ExpectedSeq:  -1,
		CurrentEpoch: *refusal.CurrentEpoch,
		Offset:       -1,
	})
}
