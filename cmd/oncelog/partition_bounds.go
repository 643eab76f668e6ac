package main

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/paging"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// describeBounds is like describePartitions for callers that need only the earliest and the next offsets. It is much
// faster on a gateway.
func (c *topicPartitionArgs) describeBounds(ctx context.Context, client *producer.Client) ([]openapi.Partition, error) {
	partitions, err := c.requestOnlyBounds(ctx, client)

	// An older server does not know this request, and a proxy with rules for each path may not allow it.
	refusals := []int{http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed}
	if e, ok := errors.AsType[*producer.Error](err); ok && !e.Retryable && slices.Contains(refusals, e.Status) {
		return c.describePartitions(ctx, client)
	}
	return partitions, err
}

func (c *topicPartitionArgs) requestOnlyBounds(
	ctx context.Context, client *producer.Client,
) ([]openapi.Partition, error) {
	if c.Partition != nil {
		p, err := client.PartitionBounds(ctx, c.Topic, *c.Partition)
		return []openapi.Partition{p}, err
	}
	return paging.All(func(p producer.Page) ([]openapi.Partition, *string, error) {
		list, err := client.TopicBounds(ctx, c.Topic, p)
		return list.Items, list.NextPageToken, err
	})
}
