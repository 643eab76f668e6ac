package bolt

import (
	"context"

	"github.com/oncelog/oncelog/store/bolt/internal/tails"
)

// WithTails sets when partitions are flushed. Unless the limits say otherwise, even a single partition has a tail.
func WithTails(o Options, limits tails.Limits) Options {
	if limits.FewPartitions == 0 {
		limits.FewPartitions = -1
	}
	o.tails = limits
	return o
}

// Tails returns the sizes of the tails, and how many were flushed.
func (s *Store) Tails() tails.Stats {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.tails.Stats()
}

// HasTail reports whether a partition has a tail in the file.
func (s *Store) HasTail(topic string, number int) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()

	t := s.topics[topic]
	return t != nil && number < len(t.UIDs) && s.tails.Has(t.UIDs[number])
}

// Tails returns the sizes of a standby's tails, and how many were flushed.
func (f *Follower) Tails() tails.Stats { return f.s.Tails() }

// Checkpoint brings a standby's file up to date.
func (f *Follower) Checkpoint() error { return f.s.checkpointAndWait(context.Background()) }

// HasTidyWork reports whether another pass of tidying would start by itself.
func (s *Store) HasTidyWork() (hasWork bool) {
	_ = s.runOnTidyGoroutine(context.Background(), func(context.Context) error {
		_, hasWork = s.pendingTidyWork()
		return nil
	})
	return hasWork
}

// DeletionIsPaused reports whether a backup keeps checkpoints from deleting obsolete rows.
func (s *Store) DeletionIsPaused() bool { return s.deletionPause.isActive() }

// RunningRewrites returns how many rows the running checkpoint rewrites. Only that checkpoint may call it.
func (s *Store) RunningRewrites() int {
	if work := s.activeCheckpoint.Load().tidyWork; work != nil {
		return len(work.rewrites)
	}
	return 0
}

// WithPacedPacking lets checkpoints decide by themselves when to compress, as they do outside tests.
func WithPacedPacking(o Options) Options {
	o.packing = packWhenThereIsTime
	return o
}
