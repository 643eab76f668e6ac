package memory

import (
	"context"
	"maps"
	"slices"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// A producerSnapshot is a copy of all producer states of a partition at one offset.
type producerSnapshot struct {
	store.Snapshot
	states map[int64]sequence.State
}

// estimatedStateBytes is roughly what one producer's state would take on disk. It is used to report the size of
// a snapshot.
const estimatedStateBytes = 100

// takeSnapshot copies a partition's current producer states into a snapshot, replacing any snapshot at the same
// offset.
func (s *Store) takeSnapshot(p *partition, reason store.SnapshotReason) store.Snapshot {
	s.expireIdleProducers(p)
	taken := &producerSnapshot{
		Snapshot: store.Snapshot{
			Partition: p.name,
			Offset:    p.next,
			CreatedAt: fromMillis(s.clock),
			Reason:    reason,
			Producers: p.countLiveProducers(),
			Bytes:     int64(len(p.producers) * estimatedStateBytes),
		},
		states: maps.Clone(p.producers),
	}

	p.snapshots = slices.DeleteFunc(p.snapshots, func(sn *producerSnapshot) bool { return sn.Offset == p.next })
	p.snapshots = append(p.snapshots, taken)
	p.expiries = 0
	return taken.Snapshot
}

// changedSinceSnapshot reports whether records have been appended or producers have expired since the last
// producer snapshot.
func (p *partition) changedSinceSnapshot() bool {
	n := len(p.snapshots)
	if n == 0 {
		return p.next > 0
	}
	return p.snapshots[n-1].Offset != p.next || p.expiries > 0
}

// selectPartitions returns the partitions that match f, sorted by topic name and partition number.
func (s *Store) selectPartitions(f store.SnapshotFilter) ([]*partition, error) {
	switch {
	case f.Partition != nil:
		p, err := s.lookupPartition(store.Partition{Topic: f.Topic, Number: *f.Partition})
		return []*partition{p}, err
	case f.Topic == "":
		return s.allPartitions(), nil
	}

	t, err := s.lookupTopic(f.Topic)
	if err != nil {
		return nil, err
	}
	return t.partitions, nil
}

// TakeSnapshots takes a snapshot of the producer state of each partition that matches f.
func (s *Store) TakeSnapshots(ctx context.Context, f store.SnapshotFilter) ([]store.Snapshot, error) {
	if err := s.lockIfOpen(ctx); err != nil {
		return nil, err
	}
	defer s.unlock()

	partitions, err := s.selectPartitions(f)
	if err != nil {
		return nil, err
	}

	var out []store.Snapshot
	for _, p := range partitions {
		s.expireAndEvictProducers(p)
		out = append(out, s.takeSnapshot(p, store.SnapshotRequest))
	}
	return out, nil
}

// Snapshots lists the producer snapshots of the partitions that match f.
func (s *Store) Snapshots(ctx context.Context, f store.SnapshotFilter) ([]store.Snapshot, error) {
	if err := s.lockIfOpen(ctx); err != nil {
		return nil, err
	}
	defer s.unlock()

	partitions, err := s.selectPartitions(f)
	if err != nil {
		return nil, err
	}

	var out []store.Snapshot
	for _, p := range partitions {
		for _, sn := range p.snapshots {
			out = append(out, sn.Snapshot)
		}
	}
	return out, nil
}

// findSnapshotIndex returns the index in p.snapshots of the snapshot at offset.
func (p *partition) findSnapshotIndex(offset int64) (i int, err error) {
	if i = slices.IndexFunc(p.snapshots, func(sn *producerSnapshot) bool { return sn.Offset == offset }); i < 0 {
		return 0, store.Errorf(store.CodeUnknownSnapshot, "there is no snapshot at offset %d", offset)
	}
	return i, nil
}

// Snapshot returns the producer snapshot at offset, with up to limit of its live producers whose IDs are
// greater than after.
func (s *Store) Snapshot(
	ctx context.Context,
	name store.Partition,
	offset, after int64,
	limit int,
) (out store.Snapshot, states []store.ProducerState, err error) {
	err = s.withPartition(ctx, name, func(p *partition) error {
		i, err := p.findSnapshotIndex(offset)
		if err != nil {
			return err
		}
		out = p.snapshots[i].Snapshot
		states = s.paginateProducerStates(p, p.snapshots[i].states, after, limit)
		return nil
	})
	return out, states, err
}

// DeleteSnapshot deletes a partition's producer snapshot at offset.
func (s *Store) DeleteSnapshot(ctx context.Context, name store.Partition, offset int64) error {
	return s.withPartition(ctx, name, func(p *partition) error {
		i, err := p.findSnapshotIndex(offset)
		if err != nil {
			return err
		}
		p.snapshots = slices.Delete(p.snapshots, i, i+1)
		return nil
	})
}

// VerifySnapshot only checks that the snapshot exists. It never reports a difference, because an in-memory copy
// cannot become corrupt.
func (s *Store) VerifySnapshot(ctx context.Context, name store.Partition, offset int64) (store.SnapshotDiff, error) {
	return store.SnapshotDiff{}, s.withPartition(ctx, name, func(p *partition) error {
		_, err := p.findSnapshotIndex(offset)
		return err
	})
}
