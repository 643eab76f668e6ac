package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/fanout"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/paging"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
)

// surveyNamedProducers reports the named producers of the copied topics. The target does not know how far they have
// got, so an import that resumes there would store its whole input a second time.
func (c *Copier) surveyNamedProducers(ctx context.Context) Survey {
	var partitions []store.Partition
	for i := range c.topics {
		for n := range c.topics[i].from.Partitions {
			partitions = append(partitions, store.Partition{Topic: c.topics[i].from.Name, Number: n})
		}
	}

	lines, err := fanout.Map(ctx, partitions, func(at store.Partition) ([]string, error) {
		return c.describeNamedProducers(ctx, at)
	})

	left := slices.Concat(lines...)
	slices.Sort(left)
	s := Survey{Left: slices.Compact(left)}
	if err != nil && !errors.Is(err, producer.CodeUnsupported) {
		s.Unseen = []string{fmt.Sprintf("named producers: %v", c.sourceError(err))}
	}
	return s
}

// describeNamedProducers returns a line of the report for each named producer of one of the source's partitions.
func (c *Copier) describeNamedProducers(ctx context.Context, at store.Partition) ([]string, error) {
	producers, err := paging.All(func(page producer.Page) ([]openapi.PartitionProducer, *string, error) {
		list, err := c.Source.PartitionProducers(ctx, at.Topic, at.Number, page)
		return list.Items, list.NextPageToken, err
	})

	var lines []string
	for i := range producers {
		if name := producers[i].Name; name != "" {
			lines = append(lines, fmt.Sprintf(
				"%s: the named producer %s, which would store its whole input again in the copy", at.Topic, name))
		}
	}
	return lines, err
}
