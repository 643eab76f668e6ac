package erase

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/fanout"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/inventory"
	"github.com/oncelog/oncelog/openapi"
)

// copyConsumerPattern matches the name of the consumer in which oncelog copy stores its progress: "copy-"
// followed by the ID of the target topic. A user's own consumer, such as copy-editor, does not match.
var copyConsumerPattern = regexp.MustCompile(`^copy-[0-9a-f]{16}`)

// Copied returns the topics that contain matching records and that oncelog copy has copied to another server.
// The user must be warned about them, because erasing a record does not erase its copy.
func (r *Run) Copied(ctx context.Context) (topics []string, err error) {
	topics, err = fanout.Map(ctx, slices.Sorted(maps.Keys(r.affectedTopics)), func(topic string) (string, error) {
		var consumers []openapi.ConsumerSummary
		err := r.Retry(ctx, func() (err error) {
			consumers, err = inventory.Consumers(ctx, r.Client, topic)
			return err
		})
		if err != nil && !isUnknownTopic(err) {
			return "", fmt.Errorf("cannot tell whether oncelog copy has read %s: %w", topic, err)
		}

		isCopy := func(c openapi.ConsumerSummary) bool { return copyConsumerPattern.MatchString(c.Name) }
		if slices.ContainsFunc(consumers, isCopy) {
			return topic, nil
		}
		return "", nil
	})
	return slices.DeleteFunc(topics, func(topic string) bool { return topic == "" }), err
}
