package producer

import (
	"errors"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// This file decides when a cached partition count may fall. A topic never loses partitions, but another program may
// delete it and create it again with fewer. A lower count can also come from a stale response, such as that of a
// gateway whose broker lags. Believing that one would move keys to other partitions, and so break their order.

// maxResponseStaleness is how long after a topic was created or has grown a response may still not show that.
const maxResponseStaleness = time.Minute

// A partitionCountPeak is the highest partition count that a topic is known to have reached.
type partitionCountPeak struct {
	partitions  int
	topicID     string
	restoredAt  string // a restore keeps the topic's ID, but the backup may have fewer partitions
	firstSeenAt time.Time
}

// overrides reports whether the peak's count applies instead of that of d.
func (peak *partitionCountPeak) overrides(d *openapi.Topic) bool {
	if d.Partitions > peak.partitions {
		return false
	}
	if d.ID == "" {
		// The topic is reported as missing, and nothing shows whether it was deleted or the response is stale.
		return time.Since(peak.firstSeenAt) < maxResponseStaleness
	}
	return d.ID == peak.topicID && d.RestoredAt == peak.restoredAt
}

// updatePartitionCount stores the count of a description, unless that may be stale. If missing is true, d has only the
// count with which the server would create the topic. The caller must hold Producer.mu.
func (t *topicMetadata) updatePartitionCount(d *openapi.Topic, missing bool) {
	partitions := d.Partitions
	if t.peak.overrides(d) {
		partitions = t.peak.partitions
	} else if !missing {
		t.peak = partitionCountPeak{
			partitions: partitions, topicID: d.ID, restoredAt: d.RestoredAt, firstSeenAt: time.Now(),
		}
	}

	if partitions < t.partitions {
		t.stickyBytesLeft = 0 // the sticky partition may be gone
	}
	t.partitions, t.missing = partitions, missing
}

// dropMetadataIfPartitionMissing takes the result of a write to a partition. If the server lacks the partition although
// the cached metadata includes it, the topic's next record waits for new metadata.
func (p *Producer) dropMetadataIfPartitionMissing(at topicPartition, err error) {
	lacksTopic := errors.Is(err, CodeUnknownTopic)
	if !lacksTopic && !errors.Is(err, CodeUnknownPartition) {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.topics[at.topic]
	if t == nil || at.partition >= t.partitions || lacksTopic && t.missing {
		return
	}

	// The entry is replaced instead of cleared, because a concurrent Send may be about to use its count.
	p.topics[at.topic] = &topicMetadata{firstFetchDone: make(chan struct{}), peak: t.peak}
}
