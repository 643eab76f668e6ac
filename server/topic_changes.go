package server

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/fair"
)

// lockTopic waits until no other request changes a topic. CreateTopic and DeleteTopic take no condition, but If-Match and
// the creation by an append need one. Each name has a lock of its own, so the engine can make many changes durable together.
func (s *Server) lockTopic(ctx context.Context, name string) (unlock func(), err error) {
	pass, err := s.topicLocks.Enter(ctx, name, 1)
	if err = cmp.Or(access.Err(ctx), err); err != nil {
		pass.Leave()
		return nil, err
	}
	return pass.Leave, nil
}

// lockAndCreateTopic creates a topic that a request has asked for.
func (s *Server) lockAndCreateTopic(ctx context.Context, topics store.Topics, name string, partitions int, config store.Config) (store.Topic, error) {
	unlock, err := s.lockTopic(ctx, name)
	if err != nil {
		return store.Topic{}, err
	}
	defer unlock()
	return s.createTopicLocked(ctx, topics, name, partitions, config)
}

// createTopicLocked is addTopic for a caller who has locked the name.
func (s *Server) createTopicLocked(ctx context.Context, topics store.Topics, name string, partitions int, config store.Config) (store.Topic, error) {
	t, err := topics.CreateTopic(ctx, name, partitions, config)
	if err == nil {
		s.deleted.remove(name) // if this topic expires, appends may create the next one
	}
	s.topicWaiters.notify(name)
	return t, err
}

// lockAndDeleteTopic deletes a topic, unless check fails. No other request changes the topic in between.
func (s *Server) lockAndDeleteTopic(ctx context.Context, topics store.Topics, name string, check func(context.Context) error) error {
	unlock, err := s.lockTopic(ctx, name)
	if err != nil {
		return err
	}
	defer unlock()
	if err := check(ctx); err != nil {
		return err
	}
	if err := topics.DeleteTopic(fair.ForAll(ctx), name); err != nil { // others may be waiting for the lock
		return err
	}
	if s.autoCreatePartitionCount(name) > 0 {
		s.deleted.add(name, s.options.Now())
	}
	s.roundRobin.Delete(name)
	s.monitor.TopicDeleted(name)
	return nil
}

// autoCreateCooldown is the time after the deletion of a topic during which appends do not create it again: they may be
// late retries.
const autoCreateCooldown = 10 * time.Minute

// recentlyDeletedTopics remembers the topics that requests have deleted, for deletedFor.
type recentlyDeletedTopics struct {
	mu     sync.Mutex
	latest map[string]time.Time
	queue  []topicDeletion // oldest first, so that no call walks through all of them
}

type topicDeletion struct {
	topic string
	at    time.Time
}

func (d *recentlyDeletedTopics) add(topic string, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.dropExpired(now); d.latest == nil {
		d.latest = map[string]time.Time{}
	}
	d.latest[topic], d.queue = now, append(d.queue, topicDeletion{topic, now})
}

func (d *recentlyDeletedTopics) contains(topic string, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropExpired(now)
	_, ok := d.latest[topic]
	return ok
}

func (d *recentlyDeletedTopics) remove(topic string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.latest, topic)
}

// dropExpired forgets the deletions that are older than deletedFor. The caller holds mu.
func (d *recentlyDeletedTopics) dropExpired(now time.Time) {
	for ; len(d.queue) > 0 && now.Sub(d.queue[0].at) >= autoCreateCooldown; d.queue = d.queue[1:] {
		if oldest := d.queue[0]; d.latest[oldest.topic].Equal(oldest.at) {
			delete(d.latest, oldest.topic)
		}
	}
	if len(d.queue) == 0 {
		d.latest, d.queue = nil, nil // a map never gives back its memory
	}
}
