package producer

import (
	"errors"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// This file decides when a cached partition count may fall. Another program may delete a topic and create it again with
// fewer partitions, and a single server may start on a backup or a disk snapshot from before the topic grew. So a lower
// count is normally true. The exception is a gateway whose broker lags. Believing its stale response would move keys to
// other partitions, and so break their order.

// maxResponseStaleness is how long after a topic was created or has grown a response may still not show that.
const maxResponseStaleness = time.Minute

// A partitionCountPeak is the highest partition count that a topic is known to have reached.
type partitionCountPeak struct {
	partitions  int
	topicID     string
	isOnKafka   bool
	firstSeenAt time.Time
}

// overrides reports whether the peak's count applies instead of that of d.
func (peak *partitionCountPeak) overrides(d *openapi.Topic) bool {
	if d.Partitions > peak.partitions {
		return false
	}
	if d.ID == "" {
		// The topic is reported as missing, and nothing shows whether it was deleted or the response is stale.
		return peak.isOnKafka && time.Since(peak.firstSeenAt) < maxResponseStaleness
	}

	// A topic in Kafka never loses partitions, so a lower count for the same one is stale. An unchanged count must not
	// replace the peak either, or firstSeenAt would start again at each refresh.
	return d.ID == peak.topicID && (d.IsGateway || d.Partitions == peak.partitions)
}

// updatePartitionCount stores the count of a description, unless that may be stale. If missing is true, d has only the
// count with which the server would create the topic. The caller must hold Producer.mu.
func (t *topicMetadata) updatePartitionCount(d *openapi.Topic, missing bool) {
	partitions := d.Partitions
	if t.peak.overrides(d) {
		partitions = t.peak.partitions
	} else if !missing {
		t.peak = partitionCountPeak{partitions: partitions, topicID: d.ID, isOnKafka: d.IsGateway, firstSeenAt: time.Now()}
	}

	if partitions < t.partitions {
		t.stickyBytesLeft = 0 // the sticky partition may be gone
	}
	t.partitions, t.missing = partitions, missing
}

// dropMetadataIfPartitionMissing takes the result of a write to a partition. If the server lacks the partition although
// the cached metadata includes it, the topic's next record waits for new metadata. That also applies if the server has
// refused to create a missing topic, because the count that it would have given the topic then means nothing.
func (p *Producer) dropMetadataIfPartitionMissing(at topicPartition, err error) {
	if errors.Is(err, CodeUnknownTopic) || errors.Is(err, CodeUnknownPartition) {
		p.dropMetadataThatIncludes(at)
	}
}

// dropMetadataThatIncludes makes the topic's next record wait for new metadata, if the cached one has this partition.
func (p *Producer) dropMetadataThatIncludes(at topicPartition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.topics[at.topic]
	if t == nil || at.partition >= t.partitions {
		return
	}

	// The entry is replaced instead of cleared, because a concurrent Send may be about to use its count.
	p.topics[strings.Clone(at.topic)] = &topicMetadata{firstFetchDone: make(chan struct{}), peak: t.peak}
}
