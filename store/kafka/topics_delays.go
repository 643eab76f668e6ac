package kafka

import "time"

const (
	// countLag is how long a topic's old number of partitions can stay in use. Another gateway caches it for a second,
	// and a client routes records with that gateway's response for another; see producer/gateway_count.go.
	countLag = 2 * time.Second
	// announcementLead is how long a growth is announced before its partitions are added. It exceeds
	// settingsPollInterval.
	announcementLead = time.Second
)

// changeDelays are the times for which a change of a topic's number of partitions waits for other gateways and for
// clients. Most tests have neither, and shorten them.
type changeDelays struct {
	afterAnnouncement time.Duration
	afterGrowth       time.Duration
	forLastRecords    time.Duration // in which the last records that the old number has routed reach the brokers
	afterDeletion     time.Duration
}

var defaultChangeDelays = changeDelays{
	afterAnnouncement: announcementLead,
	afterGrowth:       countLag,
	forLastRecords:    time.Second,
	afterDeletion:     countLag,
}
