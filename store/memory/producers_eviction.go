package memory

import (
	"maps"
	"slices"

	"github.com/oncelog/oncelog/store/sequence"
)

// producerState returns a producer's sequence state in the partition. To save space, a partition eventually
// forgets expired producers. An unknown ID that could be one of them is reported as expired, with the highest
// epoch that any of them used, so that an old retry cannot be stored twice.
func (p *partition) producerState(id int64) sequence.State {
	state := p.producers[id]
	if !state.Exists() && id < p.droppedTombstones.belowID {
		return sequence.Tombstone(p.droppedTombstones.epoch, 0, p.droppedTombstones.droppedAt)
	}
	return state
}

// forgottenProducers summarises the expired producers whose state a partition has dropped to save space:
//
//   - belowID: every unknown producer ID below this one counts as expired.
//   - epoch: the highest epoch that any of these producers used.
//   - droppedAt: when the last of them was dropped, in Unix milliseconds.
type forgottenProducers struct{ belowID, epoch, droppedAt int64 }

// dropExcessProducerTombstones drops the tombstones of expired producers, lowest producer ID first, until the partition
// has at most Options.MaxTombstones.
func (s *Store) dropExcessProducerTombstones(p *partition) {
	limit := s.options.MaxTombstones
	if limit == 0 {
		return
	}

	var tombs []int64
	for _, id := range slices.Sorted(maps.Keys(p.producers)) {
		if state := p.producers[id]; !state.Live() {
			tombs = append(tombs, id)
		}
	}

	for _, id := range tombs[:max(0, len(tombs)-limit)] {
		state := p.producers[id]
		p.droppedTombstones.belowID = max(p.droppedTombstones.belowID, id+1)
		p.droppedTombstones.epoch = max(p.droppedTombstones.epoch, state.Epoch())
		p.droppedTombstones.droppedAt = s.clock
		delete(p.producers, id)
		p.expiries++
		s.stats.CutOffProducers++
	}
}

// countEvictableProducers counts the live producer states in the partitions, except those of named producers,
// which are never evicted.
func (s *Store) countEvictableProducers(partitions ...*partition) int64 {
	n := int64(0)
	for _, p := range partitions {
		for id, state := range p.producers {
			if state.Live() && s.namedProducerByID(id) == nil {
				n++
			}
		}
	}
	return n
}

// evictLongestIdleProducer expires the producer whose last batch is the oldest in the given partitions.
// Producers with a persistent name are exempt, and there must be at least one other live producer.
func (s *Store) evictLongestIdleProducer(partitions ...*partition) {
	var victimPartition *partition
	var victimID int64
	var victimLastBatch [3]int64 // the sort key for eviction: arrival time, partition creation order, offset
	for _, p := range partitions {
		for id, state := range p.producers {
			if !state.Live() || s.namedProducerByID(id) != nil {
				continue
			}
			lastBatch := [3]int64{state.LastTimestamp(), p.creationOrder, state.LastOffset()}
			if victimPartition == nil || slices.Compare(lastBatch[:], victimLastBatch[:]) < 0 {
				victimPartition, victimID, victimLastBatch = p, id, lastBatch
			}
		}
	}

	victimPartition.expireProducer(victimID, s.clock)
	s.stats.EvictedProducers++
}
