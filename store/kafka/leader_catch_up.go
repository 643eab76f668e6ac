package kafka

import (
	"context"
	"sync"
)

// caughtUpLeaders remembers the leaders that are known to report the true end of their partition.
//
// A newly elected leader starts with the high watermark that it had as a follower, and raises it only when its own
// followers have fetched. Until then, its Fetch responses leave out the newest acknowledged records, and a reader would
// conclude that it has read everything. The leader refuses ListOffsets during that time, so one successful ListOffsets
// request shows that it has caught up. It stays so for the rest of its epoch.
type caughtUpLeaders struct {
	leaders sync.Map // with keys of type leaderKey
}

// isEndOutdated reports whether the partition ends after end, which a Fetch response of the leader has reported. It
// returns a retriable error while the leader is catching up, and sends no request for a leader that has caught up.
func (c *caughtUpLeaders) isEndOutdated(ctx context.Context, l partitionLeader, end int64) (bool, error) {
	if _, isCaughtUp := c.leaders.Load(l.key()); isCaughtUp {
		return false, nil
	}

	ends, err := lastStableOffset.listOffsets(ctx, l, l.partition)
	if err != nil {
		return false, err
	}

	c.leaders.Store(l.key(), nil)
	return ends[l.partition] > end, nil
}

// forgetAll keeps past epochs and deleted topics from accumulating. It costs each partition that is read one request.
func (c *caughtUpLeaders) forgetAll(context.Context) { c.leaders.Clear() }
