package producer

import (
	"errors"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// This file decides when a cached partition count may fall. A topic never loses partitions, but another program may
// delete it and create it again with fewer. A lower count can also come from a stale response, such as that of a
// gateway whose broker lags. Believing that one would move keys to other partitions, and so break their order.

// maxResponseStaleness is how long after a topic has grown a response may still have the earlier partition count.
const maxResponseStaleness = time.Minute

// A partitionCountPeak is the highest partition count that a topic is known to have reached.
type partitionCountPeak struct {
	partitions  int
	createdAt   string // tells the topic from a later one with the same name; empty on Kafka
	firstSeenAt time.Time
}

// suspectsStale reports whether d may be from before the topic grew.
func (peak *partitionCountPeak) suspectsStale(d *openapi.Topic) bool {
	return d.Partitions < peak.partitions && d.CreatedAt == peak.createdAt &&
		time.Since(peak.firstSeenAt) < maxResponseStaleness
}

// updatePartitionCount stores the count of a description, unless that may be stale. If missing is true, d has only the
// count with which the server would create the topic. The caller must hold Producer.mu.
func (t *topicMetadata) updatePartitionCount(d *openapi.Topic, missing bool) {
	t.isCountInDoubt = t.peak.suspectsStale(d)
	if t.isCountInDoubt && !t.missing && d.Partitions < t.partitions {
		return
	}

	isNewPeak := d.Partitions != t.peak.partitions || d.CreatedAt != t.peak.createdAt
	if isNewPeak && !t.isCountInDoubt && !missing {
		t.peak = partitionCountPeak{partitions: d.Partitions, createdAt: d.CreatedAt, firstSeenAt: time.Now()}
	}

	if d.Partitions < t.partitions {
		t.stickyBytesLeft = 0 // the sticky partition may be gone
	}
	t.partitions, t.missing = d.Partitions, missing
}

// dropMetadataIfRefuted takes the result of a write to a partition. If the server lacks the partition although the
// cached metadata includes it, the topic's next record waits for new metadata.
func (p *Producer) dropMetadataIfRefuted(at topicPartition, err error) {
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
