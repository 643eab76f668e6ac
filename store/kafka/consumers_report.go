package kafka

import (
	"context"

	"github.com/oncelog/oncelog/store"
)

type positionReportContextKey struct{}

// WithPositionReport returns a context in which Commit calls report with the new position of each partition that a
// write has committed offsets for. That saves the four round trips of reading the consumer again.
//
// Only a successful write without appends is reported, before Commit returns. The position includes the changes of all
// requests that have shared the Kafka transaction. Its lag counts up to the end that the transaction has read.
func (s *Store) WithPositionReport(ctx context.Context, report func(store.ConsumerPosition)) context.Context {
	return context.WithValue(ctx, positionReportContextKey{}, report)
}

// reportPositions passes the positions of u's partitions to the function from [Store.WithPositionReport], if any.
func (c *consumerState) reportPositions(ctx context.Context, u *store.Unit) {
	report, ok := ctx.Value(positionReportContextKey{}).(func(store.ConsumerPosition))
	if !ok {
		return
	}

	for i := range u.Positions {
		report(c.toStorePosition(u.Positions[i].Partition.Number))
	}
}
