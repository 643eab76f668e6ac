package kafka

import (
	"context"
	"maps"
	"sync"
	"time"
)

// caughtUpLeaders remembers the leaders that are known to report the true end of their partition.
//
// A newly elected leader starts with the high watermark that it had as a follower, and raises it only when its own
// followers have fetched. Until then, its Fetch responses leave out the newest acknowledged records, and a reader would
// conclude that it has read everything. The leader refuses ListOffsets during that time, so one successful ListOffsets
// request shows that it has caught up. It stays so for the rest of its epoch.
type caughtUpLeaders struct {
	mu       sync.Mutex
	listedAt map[leaderKey]time.Time
}

// add records that the leaders have just answered a ListOffsets request for the end of their partitions.
func (c *caughtUpLeaders) add(leaders ...partitionLeader) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.listedAt == nil {
		c.listedAt = map[leaderKey]time.Time{}
	}
	now := time.Now()
	for _, l := range leaders {
		c.listedAt[l.key()] = now
	}
}

// contains reports whether the leader is known to have caught up. Call it before sending a Fetch request. Afterwards,
// it could report true for a leader that responded with an outdated end, and caught up only then.
func (c *caughtUpLeaders) contains(l partitionLeader) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, found := c.listedAt[l.key()]
	return found
}

// deleteOutdated keeps past epochs and deleted topics from accumulating.
func (c *caughtUpLeaders) deleteOutdated(context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.listedAt, func(_ leaderKey, at time.Time) bool { return ageOf(at) > time.Minute })
}
