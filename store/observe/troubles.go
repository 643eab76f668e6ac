package observe

import (
	"slices"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

const (
	// openTroubleCacheSize is how many unresolved troubles with one error code are sure to be kept.
	openTroubleCacheSize     = 2048
	resolvedTroubleCacheSize = 32
	// troubleRetention is how long an unresolved trouble is kept after its last refusal.
	troubleRetention = 24 * time.Hour
	// maxProducersPerExpiredBatch limits how many expired producers with equal batches are recognised under a new ID.
	maxProducersPerExpiredBatch = 64
)

// A troubleTable summarizes each producer's refusals with one error code. Resolved entries have their own cache, so
// that producers that recover cannot evict one that does not. Open gaps are in the [gapTable] instead.
type troubleTable struct {
	open, resolved twoGenerationCache[producerKey, store.Trouble]
}

// add counts a refusal. It starts a new summary if the previous refusal was long ago.
func (table *troubleTable) add(r *store.RefusedAppend) {
	k := producerKey{r.Partition, r.Producer.ID}
	t := table.open.getOrCreate(k)
	if previous := table.resolved.get(k); previous != nil {
		*t = *previous
		table.resolved.delete(k)
	}

	if r.At.Sub(t.At) >= store.SameTrouble {
		*t = store.Trouble{Since: r.At}
	}
	t.RefusedAppend, t.Over = *r, false
	t.Times++
}

func (table *troubleTable) resolve(k producerKey, t *store.Trouble) {
	t.Over = true
	*table.resolved.getOrCreate(k) = *t
	table.open.delete(k)
}

func (table *troubleTable) deleteTopic(topic string) {
	for _, cache := range []*twoGenerationCache[producerKey, store.Trouble]{&table.open, &table.resolved} {
		for k := range cache.all() {
			if k.partition.Topic == topic {
				cache.delete(k)
			}
		}
	}
}

// troublesWithCode returns the table for an error code. The caller must hold e.mu.
func (e *Engine) troublesWithCode(code store.Code) *troubleTable {
	table := e.troubles[code]
	if table == nil {
		table = &troubleTable{}
		table.open.generationSize, table.resolved.generationSize = openTroubleCacheSize, resolvedTroubleCacheSize
		e.troubles[code] = table
	}
	return table
}

// resolveTroubles resolves the troubles that a successful append shows to be over. A newer epoch always does. An append
// in the same epoch never resolves a reused sequence, because two programs may still be sharing the producer ID.
// Fencing is never resolved, because the new instance's success does not prove that the old one has stopped. The
// caller must hold e.mu.
func (e *Engine) resolveTroubles(stored *store.Append) {
	if len(e.troubles) == 0 {
		return
	}

	p := stored.Producer
	k, lastSeq := producerKey{stored.Partition, p.ID}, p.BaseSeq+int64(stored.Batch.Count)-1
	for _, code := range [...]store.Code{store.CodeSequenceOverlap, store.CodeSequenceReused, store.CodeProducerExpired} {
		table := e.troubles[code]
		if table == nil {
			continue
		}
		t := table.open.get(k)
		if t == nil || p.Epoch < t.Producer.Epoch {
			continue
		}

		hasStoredTheRest := code == store.CodeSequenceOverlap && lastSeq >= max(t.LastSeq(), t.ExpectedSeq)
		if p.Epoch > t.Producer.Epoch || hasStoredTheRest {
			table.resolve(k, t)
		}
	}

	if p.BaseSeq == 0 {
		e.resolveExpiredPredecessors(stored)
	}
}

// A batchKey identifies a batch by its contents. The Python and TypeScript clients take a new ID when theirs has
// expired, so only the batch that they resend shows that they have recovered.
type batchKey struct {
	partition store.Partition
	digest    sequence.Digest
}

// rememberExpiredBatch takes note of a batch that was refused with producer-expired. The caller must hold e.mu.
func (e *Engine) rememberExpiredBatch(a *store.Append) {
	ids := e.expiredBatches.getOrCreate(batchKey{a.Partition, a.Batch.Digest})
	if len(*ids) < maxProducersPerExpiredBatch && !slices.Contains(*ids, a.Producer.ID) {
		*ids = append(*ids, a.Producer.ID)
	}
}

// resolveExpiredPredecessors resolves the expiry of the producers whose batch is now stored. The caller must hold e.mu.
func (e *Engine) resolveExpiredPredecessors(stored *store.Append) {
	contents := batchKey{stored.Partition, stored.Batch.Digest}
	ids := e.expiredBatches.get(contents)
	if ids == nil {
		return
	}
	e.expiredBatches.delete(contents)

	table := e.troublesWithCode(store.CodeProducerExpired)
	for _, id := range *ids {
		k := producerKey{stored.Partition, id}
		if t := table.open.get(k); t != nil {
			table.resolve(k, t)
		}
	}
}

// isLateSingleAppend reports whether a fenced batch looks like a late request of append() in Python or TypeScript.
// Through a gateway, each such call sends one record with the next epoch of a pooled ID. Fencing is how its late
// copies are meant to fail, so it does not point to an old instance. The caller must not hold e.mu.
func (e *Engine) isLateSingleAppend(r *store.RefusedAppend) bool {
	isSingleAppend := r.Producer.BaseSeq == 0 && r.Count == 1
	return e.isKafka && r.Code == store.CodeProducerFenced && isSingleAppend && !e.isNamed(r.Producer.ID)
}

// Troubles returns one summary of recently rejected appends for each producer, partition and error code, and one
// for each open gap. It implements [store.Outcomes].
func (e *Engine) Troubles() []store.Trouble {
	e.mu.Lock()
	defer e.mu.Unlock()

	var out []store.Trouble
	for g := range e.gaps.all {
		if !g.Hidden {
			out = append(out, g.report())
		}
	}

	oldest := time.Now().Add(-troubleRetention)
	for code, table := range e.troubles {
		for k, t := range table.open.all() {
			if t.At.Before(oldest) {
				table.open.delete(k)
			} else {
				out = append(out, *t)
			}
		}
		for k, t := range table.resolved.all() {
			if code != store.CodeOutOfOrderSequence || !e.gaps.hasVisible(k) {
				out = append(out, *t)
			}
		}
	}
	return out
}
