package main

import (
	"context"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/inventory"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

type consumersCmd struct {
	List   consumersListCmd   `cmd:"" default:"withargs" help:"List the consumers of all topics or of one. The default."`
	Show   consumersShowCmd   `cmd:"" help:"Show the position of a consumer in each partition."`
	Seek   consumersSeekCmd   `cmd:"" help:"Move a consumer's position forward or back. If the consumer does not exist yet, it is created and belongs to your token's name, so use the token of the program that will read."`
	Delete consumersDeleteCmd `cmd:"" help:"Forget a consumer and its position."`
}

type consumersListCmd struct {
	Topic string `arg:"" optional:"" help:"Only this topic."`
	output
	remote
}

func (c *consumersListCmd) Run(ctx context.Context, std *stdio, client *producer.Client) error {
	topics, err := topicsOf(ctx, client, c.Topic)
	if err != nil {
		return err
	}
	var all []openapi.ConsumerSummary
	for _, t := range topics {
		items, err := inventory.Consumers(ctx, client, t.Name)
		if err != nil {
			return err
		}
		all = append(all, items...)
	}
	return writeItems(std, c.output, all, "topic name lag held committedAt")
}

// consumerName names a consumer.
type consumerName struct {
	Topic    string `arg:"" help:"The topic."`
	Consumer string `arg:"" help:"The name of the consumer."`
}

const positionColumns = "partition nextOffset lag holder committedAt"

type consumersShowCmd struct {
	consumerName
	output
	remote
}

func (c *consumersShowCmd) Run(ctx context.Context, std *stdio, client *producer.Client) error {
	consumer, err := client.Consumer(ctx, c.Topic, c.Consumer)
	if err != nil {
		return err
	}
	return writeItems(std, c.output, consumer.Partitions, positionColumns)
}

type consumersSeekCmd struct {
	consumerName
	To        string `required:"" placeholder:"POSITION" help:"The new position: earliest, latest, an offset, -N for the last N records of each partition, or a time of arrival such as 2026-01-02T03:04:05Z."`
	Partition *int   `placeholder:"P" help:"The partition. Default: all."`
	output
	remote
}

// Run moves it. Workers that hold a partition lose it, and their next commit is refused.
func (c *consumersSeekCmd) Run(ctx context.Context, std *stdio, client *producer.Client) error {
	partitions, err := (&partitionsOf{c.Topic, c.Partition}).pick(ctx, client)
	if err != nil {
		return err
	}
	moved := make([]openapi.ConsumerPosition, len(partitions))
	for i := range partitions {
		to, err := offsetIn(ctx, client, &partitions[i], c.To, len(partitions))
		if err != nil {
			return err
		}
		r := openapi.CommitRequest{NextOffset: to, Rewind: true}
		if moved[i], err = client.CommitPosition(ctx, c.Topic, c.Consumer, partitions[i].Partition, r); err != nil {
			return err
		}
	}
	return writeItems(std, c.output, moved, positionColumns)
}

type consumersDeleteCmd struct {
	consumerName
	remote
}

func (c *consumersDeleteCmd) Run(ctx context.Context, client *producer.Client) error {
	return client.DeleteConsumer(ctx, c.Topic, c.Consumer)
}
