package memory

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/internal/deletions"
)

type topic struct {
	store.Topic
	partitions []*partition
	keys       map[keyOf]used
	consumers  map[string]*consumer
}

// topic finds a topic. Call it with the lock held, like all that follows.
func (s *Store) topic(name string) (*topic, error) {
	if t := s.topics[name]; t != nil {
		return t, nil
	}
	return nil, store.UnknownTopic(name)
}

func (s *Store) find(name store.Partition) (*partition, error) {
	t, err := s.topic(name.Topic)
	if err != nil {
		return nil, err
	}
	if name.Number < 0 || name.Number >= len(t.partitions) {
		return nil, store.UnknownPartition(name, len(t.partitions))
	}
	return t.partitions[name.Number], nil
}

// byName lists all topics by name.
func (s *Store) byName() (all []*topic) {
	for _, name := range slices.Sorted(maps.Keys(s.topics)) {
		all = append(all, s.topics[name])
	}
	return all
}

// all lists all partitions.
func (s *Store) all() (all []*partition) {
	for _, t := range s.byName() {
		all = append(all, t.partitions...)
	}
	return all
}

// grow adds partitions to t until it has n.
func (s *Store) grow(t *topic, n int) {
	for i := len(t.partitions); i < n; i++ {
		s.partitions++
		t.partitions = append(t.partitions, newPartition(t, i, s.partitions, s.clock))
	}
	t.Partitions = n
}

// CreateTopic creates an empty topic.
func (s *Store) CreateTopic(ctx context.Context, name string, partitions int, c store.Config) (store.Topic, error) {
	return s.createTopic(ctx, name, partitions, c, nil)
}

// createTopic creates a topic. ws is the state of a Durable Stream, or nil.
func (s *Store) createTopic(ctx context.Context, name string, partitions int, c store.Config, ws *writers) (store.Topic, error) {
	if err := s.enter(ctx); err != nil {
		return store.Topic{}, err
	}
	defer s.leave()
	if err := store.CheckName("/name", name); err != nil {
		return store.Topic{}, err
	}
	if err := store.CheckTopic(partitions, c); err != nil {
		return store.Topic{}, err
	}
	if s.topics[name] != nil {
		return store.Topic{}, store.Errorf(store.CodeTopicExists, "there is a topic %q", name)
	}
	s.topicIDs++
	t := &topic{
		Topic: store.Topic{
			Name: name, ID: fmt.Sprintf("%016x", s.topicIDs), Config: c, Version: 1, CreatedAt: fromMillis(s.clock),
		},
		keys: map[keyOf]used{}, consumers: map[string]*consumer{},
	}
	s.grow(t, partitions)
	t.partitions[0].writers = ws
	t.use(s.clock)
	s.topics[name] = t
	return t.Topic, nil
}

// Topic describes one topic.
func (s *Store) Topic(ctx context.Context, name string) (store.Topic, error) {
	if err := s.enter(ctx); err != nil {
		return store.Topic{}, err
	}
	defer s.leave()
	t, err := s.topic(name)
	if err != nil {
		return store.Topic{}, err
	}
	return t.Topic, nil
}

// Topics describes the topics whose names are above after.
func (s *Store) Topics(ctx context.Context, after string, limit int) ([]store.Topic, error) {
	if err := s.enter(ctx); err != nil {
		return nil, err
	}
	defer s.leave()
	var out []store.Topic
	for _, t := range s.byName() {
		if t.Name > after && len(out) < limit {
			out = append(out, t.Topic)
		}
	}
	return out, nil
}

// UpdateTopic changes partitions and config. A change to what is already there is
// none, and counts as none.
func (s *Store) UpdateTopic(ctx context.Context, name string, change func(store.Topic) (store.Topic, error)) (store.Topic, error) {
	if err := s.enter(ctx); err != nil {
		return store.Topic{}, err
	}
	defer s.leave()
	t, err := s.topic(name)
	if err != nil {
		return store.Topic{}, err
	}
	want, err := change(t.Topic)
	if err != nil {
		return store.Topic{}, err
	}
	if err := store.CheckUpdate(&t.Topic, &want); err != nil {
		return store.Topic{}, err
	}
	if want.Partitions == t.Partitions && want.Config == t.Config {
		return t.Topic, nil
	}
	for _, p := range t.partitions {
		s.expireDue(p) // by the old config: what has expired stays so
	}
	s.grow(t, want.Partitions)
	t.Config = want.Config
	t.Version++
	t.use(s.clock)
	return t.Topic, nil
}

// DeleteTopic forgets a topic with all its partitions.
func (s *Store) DeleteTopic(ctx context.Context, name string) error {
	if err := s.enter(ctx); err != nil {
		return err
	}
	defer s.leave()
	if _, err := s.topic(name); err != nil {
		return err
	}
	s.remove(name)
	return nil
}

func (s *Store) remove(topic string) {
	s.settings.DeleteTopic(s.topics[topic].ID)
	delete(s.topics, topic)
	deletions.Tell(&s.notices, topic)
	s.wake()
}

// notices is embedded under this name so that it is no exported field.
type notices = deletions.Notices
