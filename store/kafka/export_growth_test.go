package kafka

import (
	"context"

	"github.com/oncelog/oncelog/store"
)

// WriteGrowth writes the record of a growth from t's number of partitions. Without ends, that is an announcement.
func (s *Store) WriteGrowth(ctx context.Context, t store.Topic, ends ...int64) error {
	return s.writeGrowth(ctx, &growth{Topic: t.Name, Ends: ends, topicID: t.ID, from: t.Partitions})
}

// MaintainGrowths does at once what the periodic tasks do for the growths of one topic.
func (s *Store) MaintainGrowths(ctx context.Context, t store.Topic) error {
	if err := s.readSettingsNow(ctx); err != nil {
		return err
	}

	for _, g := range s.growths.ofTopic(t.ID).list {
		maintain := s.finishOrWithdrawGrowth
		if g.isFinished() {
			maintain = s.correctGrowth
		}
		if err := maintain(ctx, &g); err != nil {
			return err
		}
	}
	return nil
}

// CountGrowths returns how many growths of a topic this server knows.
func (s *Store) CountGrowths(t store.Topic) int { return len(s.growths.ofTopic(t.ID).list) }

// StallSettings keeps this server from reading the settings topic, as if it had not for a long time.
func (s *Store) StallSettings() (resume func()) {
	s.settings.mu.Lock()
	s.settings.currentAt.Store(nil)
	return s.settings.mu.Unlock
}
