package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/advice"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/inventory"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// explainGrowth prints a notice if a consumer will wait before it starts on the partitions that were added to a topic,
// or if the order of a key's records is not kept. had is the earlier number of partitions.
func (c *topicUpdateCmd) explainGrowth(
	ctx context.Context, std *cli.Stdio, client *producer.Client, t *openapi.Topic, had int,
) {
	var notice string
	var err error
	switch {
	case t.Partitions == had:
	case t.Partitions%had == 0:
		notice, err = c.describeWaitingConsumers(ctx, client, t)
	default:
		notice, err = describeUnorderedReplay(ctx, client, t, had)
	}

	if err != nil {
		notice = "warning: the partitions were added, but their effect on readers could not be checked: " +
			cli.FormatError(err)
	}
	if notice != "" {
		fmt.Fprintln(std.Err, "oncelog: "+notice)
	}
}

// describeWaitingConsumers returns a notice about the consumers that are behind, or "" if there are none.
func (c *topicUpdateCmd) describeWaitingConsumers(
	ctx context.Context, client *producer.Client, t *openapi.Topic,
) (string, error) {
	consumers, err := inventory.Consumers(ctx, client, c.Topic)
	behind := slices.DeleteFunc(consumers, func(c openapi.ConsumerSummary) bool { return c.Lag == 0 })
	if err != nil || len(behind) == 0 {
		return "", err
	}

	who := fmt.Sprintf("the consumer %q is behind", behind[0].Name)
	if len(behind) > 1 {
		who = fmt.Sprintf("%d consumers are behind, such as %q", len(behind), behind[0].Name)
	}
	exception := ""
	if t.IsGateway {
		exception = ", unless it is a Kafka program"
	}
	return fmt.Sprintf("%s; to keep each key in order, a consumer starts on an added partition only after the older "+
		"records of its keys%s; to see the progress, run %s",
		who, exception, advice.Command("consumers show", c.FormatURLFlag(), c.Topic, behind[0].Name)), nil
}

// describeUnorderedReplay returns a notice for a growth that was no multiple, or "" if the topic has no records.
func describeUnorderedReplay(ctx context.Context, client *producer.Client, t *openapi.Topic, had int) (string, error) {
	partitions, err := (&topicPartitionArgs{Topic: t.Name}).describeBounds(ctx, client)
	hasRecords := func(p openapi.Partition) bool { return p.EarliestOffset < p.NextOffset }
	if err != nil || !slices.ContainsFunc(partitions, hasRecords) {
		return "", err
	}

	example := "as in a replay"
	if t.IsGateway {
		example = "such as a consumer that is behind" // a single server refuses the growth then
	}
	return fmt.Sprintf("warning: %d is not a multiple of %d, so a reader that has yet to read the existing records, "+
		"%s, can get a key's new records before its older ones", t.Partitions, had, example), nil
}
