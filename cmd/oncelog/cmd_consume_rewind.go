package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

var errConsumerHasGoneOn = errors.New("another program has used the consumer in that partition since")

// giveBackRecord moves a stopped consumer back to the record at which the reader of its pipe may have failed. If it
// cannot, its error names that record. ownGeneration is that of the command's last lease in the record's partition.
func giveBackRecord(
	ctx context.Context, client *producer.Client, c *consumer.Consumer, record *producer.Stored, ownGeneration int64,
) error {
	partition, offset := *record.Partition, record.Offset
	err := c.Retry(ctx, func() error { return rewindIfUntouched(ctx, client, c, partition, offset, ownGeneration) })
	if err == nil {
		return nil
	}

	// The cause is not wrapped, because the command takes an interrupt for a normal exit.
	return fmt.Errorf("the program that reads the pipe has ended, perhaps before it had handled offset %[3]d of partition %[2]d; "+
		"the next run may not print that record again: %[4]s; to get it, run: oncelog consume %[1]s --partition %[2]d --from %[3]d -n 1",
		c.Topic, partition, offset, cli.FormatError(err))
}

// rewindIfUntouched moves a consumer back to an offset, if the record there is still the last one that it has committed
// in the partition. Any other rewind would repeat the records of another member, or undo a seek.
func rewindIfUntouched(
	ctx context.Context, client *producer.Client, c *consumer.Consumer, partition int, offset, ownGeneration int64,
) error {
	state, err := client.Consumer(ctx, c.Topic, c.Name)
	if err != nil {
		return err
	}
	if partition >= len(state.Partitions) {
		return errors.New("the topic was created again")
	}

	position := state.Partitions[partition]
	if position.NextOffset <= offset {
		return nil
	}
	if position.Done != "" || position.Generation == nil {
		return errConsumerHasGoneOn
	}

	// The command still has its lease if the server was away when it stopped.
	if isLeasedToAnother := position.Holder != nil && *position.Generation != ownGeneration; isLeasedToAnother {
		return errConsumerHasGoneOn
	}

	// A commit also covers the offsets without records that follow, such as those of Kafka's transaction markers.
	if position.NextOffset > offset+1 {
		later, err := client.Records(ctx, c.Topic, partition, producer.Read{Offset: strconv.FormatInt(offset+1, 10), Limit: 1})
		if err != nil {
			return err
		}
		if len(later.Records) > 0 && later.Records[0].Offset < position.NextOffset {
			return errConsumerHasGoneOn
		}
	}

	// The generation of a released lease stays valid until the next claim or seek, so either makes this commit fail.
	rewind := openapi.CommitRequest{NextOffset: offset, Rewind: true, Generation: position.Generation}
	_, err = client.CommitPosition(ctx, c.Topic, c.Name, partition, rewind)
	if errors.Is(err, producer.CodeConsumerFenced) {
		return errConsumerHasGoneOn
	}
	return err
}
