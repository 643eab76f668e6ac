package produce

import "time"

const (
	// initialBacklogBytes may be unacknowledged before anything is known about the server's speed.
	initialBacklogBytes = 512 << 10
	// tightQuotaBacklogBytes replaces initialBacklogBytes once a quota has caused a long wait. It is enough to use up
	// such a quota, and a record that waits behind more might run out of time.
	tightQuotaBacklogBytes = 64 << 10

	// quotaBurst is how much of a quota the server lets an idle caller use at once.
	quotaBurst = time.Second
)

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
