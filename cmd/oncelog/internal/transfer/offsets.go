package transfer

import (
	"context"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/fanout"
)

// FindOtherOffsets returns the numbers of the partitions whose offsets on the target differ from those on the source, by
// topic name. Call it after [Copier.Run] has succeeded.
//
// A copy leaves out the offsets that have no record, so it is enough to compare where the two partitions end.
func (c *Copier) FindOtherOffsets(ctx context.Context, work []Partition) (map[string][]int, error) {
	targetEnds, err := fanout.Map(ctx, work, func(p Partition) (int64, error) {
		if !c.targetIsGateway || p.Offset == 0 {
			return p.targetEnd, nil
		}
		target, err := c.Target.Partition(ctx, p.Topic, p.Number)
		return target.NextOffset, c.targetError(err)
	})
	if err != nil {
		return nil, err
	}

	partitionsByTopic := map[string][]int{}
	for i := range work {
		if p := &work[i]; p.Offset != targetEnds[i] {
			partitionsByTopic[p.Topic] = append(partitionsByTopic[p.Topic], p.Number)
		}
	}
	return partitionsByTopic, nil
}
