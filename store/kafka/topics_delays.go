package kafka

import "time"

// countLag is how long a topic's old number of partitions can stay in use. Another gateway caches it for a second, and a
// client routes records with that gateway's response for another; see producer/gateway_count.go.
const countLag = 2 * time.Second

// changeDelays are the times for which a change of a topic's number of partitions waits for other gateways and for
// clients. Most tests have neither, and shorten them.
type changeDelays struct {
	afterGrowth   time.Duration
	afterDeletion time.Duration
}

var defaultChangeDelays = changeDelays{afterGrowth: countLag, afterDeletion: countLag}
