package kafka

import (
	"context"

	"github.com/oncelog/oncelog/store"
)

// This file holds the added partitions of a growth back from consumers; see growth.go.

// withGrowths returns the topic with the growths that this server knows now, which can be newer than its metadata.
func (t *topicMetadata) withGrowths() store.Topic {
	out := t.Topic
	out.Growths = t.growths.endsOf(&out)
	return out
}

// growthWait returns what the consumer must finish before it gets a lease on a partition.
func (c *consumerState) growthWait(partition int) store.GrowthWait {
	return c.topic.growths.endsOf(&c.topic.Topic).WaitOf(partition, func(parent int, before int64) bool {
		pos := &c.positions[parent]
		return pos.committedPosition().First(pos.bounds.Earliest) < before
	})
}

// shownGrowthWait is growthWait for a client. The offset of an unfinished growth is the parent's end so far.
func (c *consumerState) shownGrowthWait(partition int) store.GrowthWait {
	if c.hasExternalCommits {
		return store.GrowthWait{} // a Kafka client waits for nothing
	}

	wait := c.growthWait(partition)
	if wait.Before == unknownEnd {
		wait.Before = c.positions[wait.Parent].bounds.HighWatermark
	}
	return wait
}

// mayBeAdded reports whether a partition can be from a growth that this server has not read yet. It cannot if the
// consumer has had a lease on it, or has been moved in it.
func (c *consumerState) mayBeAdded(partition int) bool {
	return partition > 0 && c.positions[partition].Generation == 0
}

// catchUpOnGrowths reports whether this server knows the growth of each partition in which the consumer has records.
// A growth is announced a second before its partitions exist, so that normally takes no request.
func (s *Store) catchUpOnGrowths(ctx context.Context, c *consumerState) bool {
	if s.settings.isNewerThan(announcementLead) {
		return true
	}

	for i := range c.positions {
		if b := c.positions[i].bounds; c.mayBeAdded(i) && b.Earliest < b.HighWatermark {
			ctx, cancel := context.WithTimeout(ctx, settingsCatchUpTimeout)
			err := s.readSettingsNow(ctx)
			cancel()
			return ignoreUnauthorized(err) == nil // without the permission, it would never learn more
		}
	}
	return true
}
