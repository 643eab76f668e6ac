package producer

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// A refresh that confirms the count does not make it recent again.
func TestMissingTopicKeepsARecentCount(t *testing.T) {
	t.Parallel()
	for age, want := range map[time.Duration]int{0: 6, maxResponseStaleness: 3} {
		var topic topicMetadata
		topic.updatePartitionCount(&openapi.Topic{ID: "a", Partitions: 6, IsGateway: true}, false)
		topic.peak.firstSeenAt = topic.peak.firstSeenAt.Add(-age)
		topic.updatePartitionCount(&openapi.Topic{ID: "a", Partitions: 6, IsGateway: true}, false)

		topic.updatePartitionCount(&openapi.Topic{Partitions: 3}, true)
		if topic.partitions != want {
			t.Errorf("a count that is %v old: got %d partitions, want %d", age, topic.partitions, want)
		}
	}
}
