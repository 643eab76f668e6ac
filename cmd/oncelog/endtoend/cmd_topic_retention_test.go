package endtoend

import (
	"errors"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestRetentionOfZeroIsRefused(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	for _, flag := range []string{"--retention", "--retention-bytes"} {
		g.wantOutputContains(exitFailure, "topic update t "+flag+" 0", "-1 for no limit")
		g.wantOutputContains(exitFailure, "topic create new "+flag+" 0", "topic trim")
	}

	for _, zero := range []openapi.TopicConfig{{RetentionMs: new(int64(0))}, {RetentionBytes: new(int64(0))}} {
		_, errCreate := g.client.CreateTopic(t.Context(), openapi.CreateTopicRequest{Name: "new", TopicConfig: zero})
		_, _, errPut := g.client.PutTopic(t.Context(), "new", openapi.PutTopicRequest{TopicConfig: zero})
		_, errUpdate := g.client.UpdateTopic(t.Context(), "t", openapi.PutTopicRequest{TopicConfig: zero}, nil)

		for i, err := range []error{errCreate, errPut, errUpdate} {
			if !errors.Is(err, producer.CodeInvalidArgument) {
				t.Errorf("request %d = %v, want invalid-argument", i, err)
			}
		}
	}
}

func TestRetentionBelowASegmentGetsNoWarning(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)

	said := g.startCommand("topic", "create", "t", "--retention", "1h", "--retention-bytes", "4MiB").wait(exitOK)

	if said != "" {
		t.Errorf("topic create printed %q, want nothing", said)
	}
}

func TestKafkaRetentionBelowASegmentIsWarnedOf(t *testing.T) {
	t.Parallel()
	k := testCluster(t)
	g := k.startGateway()
	k.createTopics(g, 1, "short-retention")

	g.wantOutputContains(exitOK, "topic update short-retention --retention 1h", "--segment-age")
	g.wantOutputContains(exitOK, "topic update short-retention --retention-bytes 4MiB", "--segment-bytes")
}
