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

// lockTopic acquires the lock that serialises creating, updating, closing and deleting a topic. The engine's
// CreateTopic and DeleteTopic are unconditional, so If-Match and auto-creation need this lock to check and act
// atomically. Each name has its own lock, so changes to different topics can share a group commit.
func (s *Server) lockTopic(ctx context.Context, name string) (unlock func(), err error) {
	pass, err := s.topicLocks.Enter(ctx, name, 1)
	if err = cmp.Or(access.Err(ctx), err); err != nil {
		pass.Leave()
		return nil, err
	}
	return pass.Leave, nil
}

// lockAndCreateTopic creates a topic under the lock for its name, without applying [Options.MaxAutoPartitions].
func (s *Server) lockAndCreateTopic(
	ctx context.Context, topics store.Topics, name string, partitions int, config store.Config,
) (store.Topic, error) {
	unlock, err := s.lockTopic(ctx, name)
	if err != nil {
		return store.Topic{}, err
	}
	defer unlock()
	return s.createTopicLocked(ctx, topics, name, partitions, config)
}

// createTopicLocked creates a topic and wakes the reads that are waiting for it. The caller must hold the
// topic's lock (see lockTopic).
func (s *Server) createTopicLocked(
	ctx context.Context, topics store.Topics, name string, partitions int, config store.Config,
) (store.Topic, error) {
	t, err := topics.CreateTopic(ctx, name, partitions, config)
	if err == nil {
		// A recent deletion blocks auto-creation of this name. Lift that block, so that appends can auto-create
		// the topic again if the new one expires.
		s.deleted.remove(name)
	}
	s.topicWaiters.notify(name)
	return t, err
}

// lockAndDeleteTopic calls check and, if that succeeds, deletes the topic. It holds the topic's lock
// throughout, so no other request can change the topic in between.
func (s *Server) lockAndDeleteTopic(
	ctx context.Context, topics store.Topics, name string, check func(context.Context) error,
) error {
	unlock, err := s.lockTopic(ctx, name)
	if err != nil {
		return err
	}
	defer unlock()

	if err := check(ctx); err != nil {
		return err
	}

	// fair.ForAll exempts the deletion from the requesting client's own concurrency limit. Other clients may be
	// waiting for the topic's lock, and must not be delayed by this client's backlog.
	if err := topics.DeleteTopic(fair.ForAll(ctx), name); err != nil {
		return err
	}

	if s.autoCreatePartitionCount(name) > 0 {
		s.deleted.add(name, s.options.Now())
	}
	s.roundRobin.Delete(name)
	s.monitor.TopicDeleted(name)
	return nil
}

// autoCreateCooldown is how long after a topic's deletion appends do not auto-create it, so that a late retry
// cannot bring the topic back.
const autoCreateCooldown = 10 * time.Minute

// headerAutoCreate is "paused" in the 404 for a topic that is in its autoCreateCooldown. Without it, a client would
// hash keys over the partitions that an append would create, although the topic can only return with the count that
// its next creator chooses.
const headerAutoCreate = "Auto-Create"

// recentlyDeletedTopics remembers each explicitly deleted topic for autoCreateCooldown, so that appends do not
// recreate it.
type recentlyDeletedTopics struct {
	mu     sync.Mutex
	latest map[string]time.Time
	queue  []topicDeletion // oldest first, so that expired entries can be dropped without a full scan
}

type topicDeletion struct {
	topic string
	at    time.Time
}

func (d *recentlyDeletedTopics) add(topic string, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.dropExpired(now)
	if d.latest == nil {
		d.latest = map[string]time.Time{}
	}
	d.latest[topic] = now
	d.queue = append(d.queue, topicDeletion{topic, now})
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

// dropExpired removes the deletions that are older than autoCreateCooldown. The caller must hold d.mu.
func (d *recentlyDeletedTopics) dropExpired(now time.Time) {
	for ; len(d.queue) > 0 && now.Sub(d.queue[0].at) >= autoCreateCooldown; d.queue = d.queue[1:] {
		if oldest := d.queue[0]; d.latest[oldest.topic].Equal(oldest.at) {
			delete(d.latest, oldest.topic)
		}
	}

	if len(d.queue) == 0 {
		d.latest, d.queue = nil, nil // drop the empty map, because Go maps never shrink
	}
}
