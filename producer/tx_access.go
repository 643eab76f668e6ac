package producer

import (
	"context"

	"github.com/oncelog/oncelog/producer/internal/txaccess"
)

//nolint:errcheck // package txaccess documents the types, so any other is a bug that should panic
func init() {
	txaccess.Init = func(ctx context.Context, tx, p any) { *tx.(*Tx) = Tx{ctx: ctx, p: p.(*Producer)} }
	txaccess.Destinations = func(tx any) []txaccess.Destination { return tx.(*Tx).destinations() }
	txaccess.Merge = func(dst, src any) { dst.(*Tx).merge(src.(*Tx)) }
}

// destinations returns each partition that the transaction appends to, in the order of their first records.
func (tx *Tx) destinations() (list []txaccess.Destination) {
	seen := map[topicPartition]bool{}
	for i := range tx.records {
		if at := tx.records[i].topicPartition; !seen[at] {
			seen[at] = true
			list = append(list, txaccess.Destination{Topic: at.topic, Partition: at.partition})
		}
	}
	return list
}

func (tx *Tx) merge(other *Tx) {
	tx.records = append(tx.records, other.records...)
	tx.commits = append(tx.commits, other.commits...)
}
