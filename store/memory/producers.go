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

// neverExpires is the special expiry time of producers with a persistent name, which do not expire.
const neverExpires = -1

// producerExpiryTime returns when a live producer expires unless it appends again, in Unix milliseconds. It
// returns neverExpires for a named producer.
func (s *Store) producerExpiryTime(p *partition, id int64, state sequence.State) int64 {
	if s.namedProducerByID(id) != nil {
		return neverExpires
	}
	return min(state.LastTimestamp()+p.topic.Config.ProducerExpiryMs, sequence.Max)
}

// expireIdleProducers replaces the state of each producer that has been idle for the topic's ProducerExpiryMs
// with a tombstone.
func (s *Store) expireIdleProducers(p *partition) {
	for id, state := range p.producers {
		if due := s.producerExpiryTime(p, id, state); state.Live() && due != neverExpires && due <= s.clock {
			p.expireProducer(id, due)
			s.stats.ExpiredProducers++
		}
	}
}

// expireAndEvictProducers expires a partition's idle producers. It then evicts the longest-idle producers
// beyond the topic's MaxProducers, and forgets expired producers beyond MaxTombstones. Appends do not call it,
// so a partition can exceed these limits temporarily.
func (s *Store) expireAndEvictProducers(p *partition) {
	s.expireIdleProducers(p)
	for s.countEvictableProducers(p) > p.topic.Config.MaxProducers {
		s.evictLongestIdleProducer(p)
	}
	s.dropExcessProducerTombstones(p)
}

func (p *partition) expireProducer(id, at int64) {
	state := p.producers[id]
	p.producers[id] = state.Expire(at)
	delete(p.bookmarks, id)
	p.expiries++
}

// countLiveProducers counts the partition's producers that have not expired.
func (p *partition) countLiveProducers() int {
	n := 0
	for _, state := range p.producers {
		if state.Live() {
			n++
		}
	}
	return n
}

// paginateProducerStates returns one page of states, sorted by producer ID. The page holds up to limit unexpired
// producers with IDs above afterID.
func (s *Store) paginateProducerStates(
	p *partition,
	states map[int64]sequence.State,
	afterID int64,
	limit int,
) []store.ProducerState {
	var out []store.ProducerState
	for _, id := range slices.Sorted(maps.Keys(states)) {
		state := states[id]
		if !state.Live() || id <= afterID || len(out) == limit {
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

// liveProducerStates applies producer expiry and eviction to a partition, and returns the states of the
// remaining producers.
func (s *Store) liveProducerStates(p *partition) []store.ProducerState {
	s.expireAndEvictProducers(p)
	return s.paginateProducerStates(p, p.producers, -1, math.MaxInt)
}

// Producers summarises each producer across the partitions of a topic, or of all topics if topic is "". It
// returns up to limit producers whose IDs are greater than after, sorted by ID.
func (s *Store) Producers(
	ctx context.Context,
	topic string,
	after int64,
	limit int,
) (out []store.ProducerSummary, err error) {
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

// Producer returns a producer's state in every partition in which it has written and not expired.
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

// producerStatesInAllPartitions returns a producer's state in every partition in which it has written and not
// expired.
func (s *Store) producerStatesInAllPartitions(id int64) []store.ProducerState {
	var out []store.ProducerState
	for _, p := range s.allPartitions() {
		if state, err := s.liveProducerState(p, id); err == nil {
			out = append(out, state)
		}
	}
	return out
}

// MayUse fails unless the producer ID was issued to the principal.
func (s *Store) MayUse(ctx context.Context, id int64, principal string) error {
	if err := s.lockIfOpen(ctx); err != nil {
		return err
	}
	defer s.unlock()
	return s.checkProducerIDOwner(id, principal)
}

func (s *Store) checkProducerIDOwner(id int64, principal string) error {
	owner, err := s.producerOwner(id)
	if err != nil {
		return err
	}
	if owner != principal {
		return store.NotOwner(id)
	}
	return nil
}

// producerOwner returns the principal to which a producer ID was issued. The ID of a deleted named producer is
// treated as never issued.
func (s *Store) producerOwner(id int64) (string, error) {
	if id < 0 || id >= s.nextPID || s.deletedPIDs[id] {
		return "", store.Errorf(store.CodeUnknownProducerID, "producer id %d was never given out", id)
	}
	if n := s.namedProducerByID(id); n != nil {
		return n.owner, nil
	}
	return s.owners[id], nil
}

// PartitionProducers returns up to limit live producers of a partition whose IDs are greater than after, sorted
// by ID.
func (s *Store) PartitionProducers(
	ctx context.Context,
	name store.Partition,
	after int64,
	limit int,
) (out []store.ProducerState, err error) {
	err = s.withPartition(ctx, name, func(p *partition) error {
		s.expireAndEvictProducers(p)
		out = s.paginateProducerStates(p, p.producers, after, limit)
		return nil
	})
	return out, err
}

// PartitionProducer returns the state of a producer in a partition.
func (s *Store) PartitionProducer(
	ctx context.Context,
	name store.Partition,
	id int64,
) (out store.ProducerState, err error) {
	err = s.withPartition(ctx, name, func(p *partition) (err error) {
		out, err = s.liveProducerState(p, id)
		return err
	})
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

// ExpireProducer expires a producer in a partition immediately, replacing its state with a tombstone. It fails
// for a producer with a persistent name, which never expires.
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
