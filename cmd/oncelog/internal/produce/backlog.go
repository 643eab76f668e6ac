package produce

import (
	"fmt"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
)

const (
	// initialBacklogBytes may be unacknowledged before anything is known about the server's speed.
	initialBacklogBytes = 512 << 10
	// initialBacklogBatches lowers that for a topic with small batches. It exceeds what a partition has in flight.
	initialBacklogBatches = 8
	// tightQuotaBacklogBytes replaces initialBacklogBytes once a quota has caused a long wait. It is enough to use up
	// such a quota, and a record that waits behind more might run out of time.
	tightQuotaBacklogBytes = 64 << 10
	// backlogCheckBytes is how much is sent between two checks of the backlog, each of which reads the clock twice.
	backlogCheckBytes = 2 << 10

	// quotaBurst is how much of a quota the server lets an idle caller use at once.
	quotaBurst = time.Second
)

// firstBacklogBytes returns how much may be unacknowledged at the start, given the topic's maxBatchBytes.
//
// Records cannot be taken back once a quota shows itself. A quota admits one large batch at once, but small batches
// only as fast as it pays for them, so the last of many would time out although the import makes progress.
func (c *Cmd) firstBacklogBytes(topicLimit int64) int64 {
	usual := int64(max(initialBacklogBytes, c.batchBytes()))
	if topicLimit <= 0 {
		return usual
	}
	return min(usual, max(initialBacklogBatches*topicLimit, tightQuotaBacklogBytes))
}

// blameQuota adds the cause and the remedy to the error of an import that has run out of time under a quota.
func (c *Cmd) blameQuota(err error) error {
	return fmt.Errorf("%w; a quota delayed the records for more than %s, so use a longer --give-up-after",
		err, cli.FormatDuration(c.GiveUpAfter))
}

// maxQueueTime returns how long a record should wait behind earlier ones, which leaves most of --give-up-after for
// its retries.
func (c *Cmd) maxQueueTime() time.Duration { return c.GiveUpAfter / 8 }

// sustainedSpeed estimates how many bytes the server can keep storing per second, given that it has stored some within
// elapsed, and that the first requests had up to firstBytes together.
//
// The plain average would be far too high under a quota. The server admits requests of any size while the caller has
// some quota left, and makes the next ones wait until the excess is paid off. So the first requests prove nothing. An
// import that trusted them would queue its whole input, which would then time out.
func sustainedSpeed(stored, firstBytes int64, elapsed time.Duration) float64 {
	return float64(max(stored-firstBytes, 0)) / (elapsed + quotaBurst).Seconds()
}
