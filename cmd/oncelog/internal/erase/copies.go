package erase

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/fanout"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/inventory"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/relay"
	"github.com/oncelog/oncelog/openapi"
)

// copyConsumerPattern matches the name of the consumer in which oncelog copy stores its progress: "copy-"
// followed by the ID of the target topic. A user's own consumer, such as copy-editor, does not match.
var copyConsumerPattern = regexp.MustCompile(`^copy-[0-9a-f]{16}`)

// A Copy is a consumer that shows that a topic's records have gone to another server.
type Copy struct {
	Topic, Consumer string
	// Relayed is true if the consumer is named like that of oncelog relay. A user's own consumer can be too.
	Relayed bool
}

// Copies returns what oncelog copy and oncelog relay have left in the topics that contain matching records. The user
// must be warned about them, because erasing a record does not erase its copy.
func (r *Run) Copies(ctx context.Context) ([]Copy, error) {
	copies, err := fanout.Map(ctx, slices.Sorted(maps.Keys(r.affectedTopics)), func(topic string) ([]Copy, error) {
		var consumers []openapi.ConsumerSummary
		err := r.Retry(ctx, func() (err error) {
			consumers, err = inventory.Consumers(ctx, r.Client, topic)
			return err
		})
		if err != nil && !isUnknownTopic(err) {
			return nil, fmt.Errorf("cannot tell whether oncelog copy has read %s: %w", topic, err)
		}

		var found []Copy
		isCopy := func(c openapi.ConsumerSummary) bool { return copyConsumerPattern.MatchString(c.Name) }
		if i := slices.IndexFunc(consumers, isCopy); i >= 0 {
			found = append(found, Copy{Topic: topic, Consumer: consumers[i].Name})
		}
		for i := range consumers {
			if name := consumers[i].Name; strings.HasPrefix(name, relay.ConsumerName("")) {
				found = append(found, Copy{Topic: topic, Consumer: name, Relayed: true})
			}
		}
		return found, nil
	})
	return slices.Concat(copies...), err
}
