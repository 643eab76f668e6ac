package memory

import (
	"context"
	"time"

	"github.com/oncelog/oncelog/store"
)

var _ store.Streams = (*Store)(nil)

// CloseTopic closes a topic for good.
func (s *Store) CloseTopic(ctx context.Context, name string) (store.Topic, error) {
	return s.changeTopic(ctx, name, s.closeTopic)
}

// RenewTopic counts as a use of a topic.
func (s *Store) RenewTopic(ctx context.Context, name string) (store.Topic, error) {
	return s.changeTopic(ctx, name, func(t *topic) { t.use(s.clock) })
}

func (s *Store) changeTopic(ctx context.Context, name string, change func(*topic)) (store.Topic, error) {
	if err := s.enter(ctx); err != nil {
		return store.Topic{}, err
	}
	defer s.leave()
	t, err := s.topic(name)
	if err != nil {
		return store.Topic{}, err
	}
	change(t)
	return t.Topic, nil
}

func (s *Store) closeTopic(t *topic) {
	if t.closed() {
		return
	}
	t.ClosedAt = fromMillis(s.clock)
	t.Version++
	t.use(s.clock)
	s.wake()
}

func (t *topic) closed() bool { return !t.ClosedAt.IsZero() }

// use starts the life of a topic anew.
func (t *topic) use(now int64) {
	const endOfTime = 253_402_300_799_999 // the end of the year 9999, after which RFC 3339 has no times
	t.UsedAt, t.ExpiresAt = fromMillis(now), fromMillis(min(now+t.Config.ExpireAfterMs, endOfTime))
	if t.Config.ExpireAfterMs == 0 {
		t.UsedAt, t.ExpiresAt = time.Time{}, time.Time{}
	}
}

// checkOpen fails if a unit appends to a closed topic.
func (s *Store) checkOpen(u *store.Unit) error {
	for i := range u.Appends {
		if t := s.topics[u.Appends[i].Partition.Topic]; t.closed() {
			return u.Fault("appends", i, store.TopicClosed(t.Name))
		}
	}
	return nil
}

// deleteExpired deletes the topics whose time is over.
func (s *Store) deleteExpired() {
	for _, t := range s.byName() {
		if t.Config.ExpireAfterMs > 0 && t.ExpiresAt.UnixMilli() <= s.clock {
			s.remove(t.Name)
		}
	}
}
