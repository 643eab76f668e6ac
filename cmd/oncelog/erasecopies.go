package main

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/inventory"
	"github.com/oncelog/oncelog/openapi"
)

// copyConsumer matches the consumer in which oncelog copy keeps its position: its name has the id of the other
// server's topic. A user's own consumer, such as copy-editor, does not match.
var copyConsumer = regexp.MustCompile(`^copy-[0-9a-f]{16}`)

// listCopies names the topics with matches that oncelog copy has read. An erasure does not reach the other server.
func (e *eraseRun) listCopies(ctx context.Context) error {
	for _, topic := range slices.Sorted(maps.Keys(e.affected)) {
		var consumers []openapi.ConsumerSummary
		err := e.retry(ctx, func() (err error) {
			consumers, err = inventory.Consumers(ctx, e.client, topic)
			return err
		})
		if err != nil && !topicIsGone(err) {
			return fmt.Errorf("cannot tell whether oncelog copy has read %s: %w", topic, err)
		}
		if slices.ContainsFunc(consumers, func(c openapi.ConsumerSummary) bool { return copyConsumer.MatchString(c.Name) }) {
			fmt.Fprintf(e.std.out, "oncelog copy has read %s, so its records are on another server too; erase them there as well.\n", topic)
		}
	}
	return nil
}
