package transfer

import (
	"context"
	"strconv"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// RecordAt reads the record at an offset below a partition's end. It returns nil if the offset has no record, as after
// erasure or compaction.
func RecordAt(
	ctx context.Context, client *producer.Client, topic string, partition int, offset int64,
) (found *batch.Record, err error) {
	page, err := client.ReadBatches(ctx, topic, partition, producer.Read{Offset: strconv.FormatInt(offset, 10), Limit: 1})
	if err != nil {
		return nil, err
	}

	err = ForEachRecord(page.Batches, offset, func(at int64, r *batch.Record) bool {
		if at == offset {
			found = r
		}
		return false
	})
	return found, err
}
