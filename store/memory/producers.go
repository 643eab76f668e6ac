package memory

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// neverExpires is when a producer with a name expires.
const neverExpires = -1

// producerExpiryTime is when a producer expires that has a live state, unless another batch comes.
func (s *Store) producerExpiryTime(p *partition, id int64, state sequence.State) int64 {
	if s.namedProducerByID(id) != nil {
		return neverExpires
	}
	return min(state.LastTimestamp()+p.topic.Config.ProducerExpiryMs, sequence.Max)
}

// expireIdleProducers replaces the states whose time has come by tombstones.
func (s *Store) expireIdleProducers(p *partition) {
	for id, state := range p.producers {
		if due := s.producerExpiryTime(p, id, state); state.Live() && due != neverExpires && due <= s.clock {
			p.expireProducer(id, due)
			s.stats.ExpiredProducers++
		}
	}
}

// expireAndEvictProducers also keeps a partition within its limits: those that were idle for longest go if there are
// too many. An append does not do that.
func (s *Store) expireAndEvictProducers(p *partition) {
	s.expireIdleProducers(p)
	for s.countEvictableProducers(p) > p.topic.Config.MaxProducers {
		s.evictLongestIdleProducer(p)
	}
	s.dropExcessTombstones(p)
}

func (p *partition) expireProducer(id, at int64) {
	state := p.producers[id]
	p.producers[id] = state.Expire(at)
	p.expiries++
}

// countLiveProducers counts the producers that are no tombstones.
func (p *partition) countLiveProducers() int {
	n := 0
	for _, state := range p.producers {
		if state.Live() {
			n++
		}
	}
	return n
}

// pageProducerStates lists the live ones among some states of p by producer id: at most limit above after.
func (s *Store) pageProducerStates(p *partition, states map[int64]sequence.State, after int64, limit int) []store.ProducerState {
	var out []store.ProducerState
	for _, id := range slices.Sorted(maps.Keys(states)) {
		state := states[id]
		if !state.Live() || id <= after || len(out) == limit {
			continue
		}
		var expires time.Time
		if at := s.producerExpiryTime(p, id, state); at != neverExpires {
			expires = fromMillis(at)
		}
		out = append(out, store.StateOf(p.name, id, &state, expires))
	}
	return out
}

// liveProducerStates lists the producers of a partition as of now.
func (s *Store) liveProducerStates(p *partition) []store.ProducerState {
	s.expireAndEvictProducers(p)
	return s.pageProducerStates(p, p.producers, -1, math.MaxInt)
}

// Producers sums up each producer over the partitions of a topic, "" for all, that know it.
func (s *Store) Producers(ctx context.Context, topic string, after int64, limit int) (out []store.ProducerSummary, err error) {
	if err := s.lockIfOpen(ctx); err != nil {
		return nil, err
	}
	defer s.unlock()
	if topic != "" {
		if _, err := s.lookupTopic(topic); err != nil {
			return nil, err
		}
	}
	sums := map[int64]*store.ProducerSummary{}
	for _, p := range s.allPartitions() {
		if topic != "" && p.name.Topic != topic {
			continue
		}
		for _, state := range s.liveProducerStates(p) {
			if sums[state.ID] == nil {
				sums[state.ID] = &store.ProducerSummary{}
			}
			sums[state.ID].Add(&state)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(sums)) {
		if id > after && len(out) < limit {
			out = append(out, *sums[id])
		}
	}
	return out, nil
}

// Producer lists what each partition knows of one producer.
func (s *Store) Producer(ctx context.Context, id int64) ([]store.ProducerState, error) {
	if err := s.lockIfOpen(ctx); err != nil {
		return nil, err
	}
	defer s.unlock()
	if _, err := s.producerOwner(id); err != nil {
		return nil, err
	}
	return s.producerStatesInAllPartitions(id), nil
}

// producerStatesInAllPartitions lists what each partition knows of a producer.
func (s *Store) producerStatesInAllPartitions(id int64) []store.ProducerState {
	var out []store.ProducerState
	for _, p := range s.allPartitions() {
		if state, err := s.liveProducerState(p, id); err == nil {
			out = append(out, state)
		}
	}
	return out
}

// MayUse says whether an id was given to a principal.
func (s *Store) MayUse(ctx context.Context, id int64, principal string) error {
	if err := s.lockIfOpen(ctx); err != nil {
		return err
	}
	defer s.unlock()
	return s.checkProducerIDOwner(id, principal)
}

func (s *Store) checkProducerIDOwner(id int64, principal string) error {
	owner, err := s.producerOwner(id)
	if err == nil && owner != principal {
		err = store.NotOwner(id)
	}
	return err
}

// producerOwner says whom an id was given to. That of a deleted name was never given to anybody.
func (s *Store) producerOwner(id int64) (string, error) {
	if id < 0 || id >= s.nextPID || s.deletedPIDs[id] {
		return "", store.Errorf(store.CodeUnknownProducerID, "producer id %d was never given out", id)
	}
	if n := s.namedProducerByID(id); n != nil {
		return n.owner, nil
	}
	return s.owners[id], nil
}

// PartitionProducers lists the producers that a partition knows.
func (s *Store) PartitionProducers(ctx context.Context, name store.Partition, after int64, limit int) (out []store.ProducerState, err error) {
	err = s.withPartition(ctx, name, func(p *partition) error {
		s.expireAndEvictProducers(p)
		out = s.pageProducerStates(p, p.producers, after, limit)
		return nil
	})
	return out, err
}

// PartitionProducer gives what a partition knows of one producer.
func (s *Store) PartitionProducer(ctx context.Context, name store.Partition, id int64) (out store.ProducerState, err error) {
	err = s.withPartition(ctx, name, func(p *partition) (err error) { out, err = s.liveProducerState(p, id); return err })
	return out, err
}

func (s *Store) liveProducerState(p *partition, id int64) (store.ProducerState, error) {
	for _, state := range s.liveProducerStates(p) {
		if state.ID == id {
			return state, nil
		}
	}
	left := p.producerState(id)
	return store.ProducerState{}, store.NoState(p.name, id, &left)
}

// ExpireProducer makes a tombstone of a live producer.
func (s *Store) ExpireProducer(ctx context.Context, name store.Partition, id int64) error {
	return s.withPartition(ctx, name, func(p *partition) error {
		if _, err := s.liveProducerState(p, id); err != nil {
			return err
		}
		if s.namedProducerByID(id) != nil {
			return store.HasName(id)
		}
		p.expireProducer(id, s.clock)
		s.stats.ExpiredProducers++
		return nil
	})
}
