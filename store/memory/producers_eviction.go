package memory

import (
	"maps"
	"slices"

	"github.com/oncelog/oncelog/store/sequence"
)

// producerState is what a partition knows of a producer. One that it no longer knows because there
// were too many tombstones counts as expired, in an epoch that was at most the highest of
// those that were dropped.
func (p *partition) producerState(id int64) sequence.State {
	state := p.producers[id]
	if !state.Exists() && id < p.tombstoneFloor.belowID {
		return sequence.Tombstone(p.tombstoneFloor.epoch, 0, p.tombstoneFloor.droppedAt)
	}
	return state
}

// tombstoneFloor is what is left of tombstones that a partition has dropped.
type tombstoneFloor struct{ belowID, epoch, droppedAt int64 }

// dropExcessTombstones drops the tombstones of the lowest ids until the rest is within the bound.
func (s *Store) dropExcessTombstones(p *partition) {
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
		p.tombstoneFloor.belowID = max(p.tombstoneFloor.belowID, id+1)
		p.tombstoneFloor.epoch = max(p.tombstoneFloor.epoch, state.Epoch())
		p.tombstoneFloor.droppedAt = s.clock
		delete(p.producers, id)
		p.expiries++
		s.stats.CutOffProducers++
	}
}

// countEvictableProducers counts the producers that may have to make room: those without a name.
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

// evictLongestIdleProducer expires the producer without a name that has been quiet for longest: the one whose newest
// batch is the oldest.
func (s *Store) evictLongestIdleProducer(partitions ...*partition) {
	var victimPartition *partition
	var victimID int64
	var victimLastBatch [3]int64 // of the quietest: arrival, number of the partition, offset
	for _, p := range partitions {
		for id, state := range p.producers {
			lastBatch := [3]int64{state.LastTimestamp(), p.number, state.LastOffset()}
			if state.Live() && s.namedProducerByID(id) == nil && (victimPartition == nil || slices.Compare(lastBatch[:], victimLastBatch[:]) < 0) {
				victimPartition, victimID, victimLastBatch = p, id, lastBatch
			}
		}
	}
	victimPartition.expireProducer(victimID, s.clock)
	s.stats.EvictedProducers++
}
