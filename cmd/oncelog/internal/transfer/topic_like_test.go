package transfer_test

import (
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/transfer"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
)

func TestCopyOfATopicWithARetentionOfZeroHasNoLimit(t *testing.T) {
	t.Parallel()
	from := openapi.Topic{Name: "t", Partitions: 1, TopicSettings: openapi.TopicSettings(store.DefaultConfig())}
	from.RetentionMs, from.RetentionBytes = 0, 0

	got := transfer.TopicLike(&from, &openapi.Limits{})

	if *got.RetentionMs != store.Keep || *got.RetentionBytes != store.Keep {
		t.Errorf("the copy gets the limits %d ms and %d bytes, want none", *got.RetentionMs, *got.RetentionBytes)
	}
}
