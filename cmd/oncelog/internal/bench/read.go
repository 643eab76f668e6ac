package bench

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// AppendAndRead benchmarks appends, and then benchmarks reading all appended records back. Set exclusive if no
// other client appends to the topic; its new records must then be exactly the acknowledged ones. If ctx is
// canceled, the results so far are returned with the error.
func AppendAndRead(
	ctx context.Context, target *Target, load *Load, exclusive bool,
) (appends, reads *Result, err error) {
	before, err := target.describePartitions(ctx)
	if err != nil {
		return nil, nil, err
	}

	appends, acked, err := target.measureAppends(ctx, load)
	if err != nil || ctx.Err() != nil {
		return appends, nil, errors.Join(err, ctx.Err())
	}

	after, err := target.describePartitions(ctx)
	if err != nil {
		return appends, nil, err
	}
	for p := range after {
		var stored offsetSetChecksum
		stored.addRange(before[p].NextOffset, after[p].NextOffset)
		if stored.records < acked[p].records || exclusive && stored != acked[p] {
			return appends, nil, fmt.Errorf("%w: %d records in partition %d were acknowledged, "+
				"and it holds %d new ones; if the numbers are equal, two records got the same offset",
				errWrongResponse, acked[p].records, p, stored.records)
		}
	}

	reads, err = target.measureReads(ctx, load.Connections, before, after)
	return appends, reads, err
}

// describePartitions fetches the earliest and the next offset of each partition of the benchmark's topic.
func (t *Target) describePartitions(ctx context.Context) ([]openapi.Partition, error) {
	all := make([]openapi.Partition, t.Partitions)
	for p := range all {
		var err error
		if all[p], err = t.Client.Partition(ctx, t.Topic, p); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// measureReads benchmarks reading the newly appended records, except those that retention has deleted. before
// and after hold the partitions' offsets from before and after the append benchmark.
func (t *Target) measureReads(
	ctx context.Context, connections int, before, after []openapi.Partition,
) (*Result, error) {
	stats := make([]requestStats, t.Partitions)
	start := time.Now()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(connections)
	for p := range stats {
		stats[p] = newRequestStats()
		group.Go(func() error {
			from := max(before[p].NextOffset, after[p].EarliestOffset)
			return t.readPartition(ctx, p, from, after[p].NextOffset, &stats[p])
		})
	}

	err := group.Wait()
	return summarizeStats(stats, time.Since(start)), err
}

func (t *Target) readPartition(ctx context.Context, p int, from, to int64, stats *requestStats) error {
	for from < to {
		start := time.Now()
		batches, next, err := t.Client.StoredBatches(ctx, t.Topic, p, producer.Read{
			Offset: strconv.FormatInt(from, 10),
			Limit:  store.MaxReadRecords,
		})
		if err != nil {
			return err
		}

		took := time.Since(start)
		size := 0
		if len(batches) == 0 || batches[0].BaseOffset > from {
			return fmt.Errorf("%w: partition %d has no record at offset %d", errWrongResponse, p, from)
		}
		for _, b := range batches {
			size += len(b.Bytes)
			count := binary.BigEndian.Uint32(b.Bytes[4:])
			if err := batch.Verify(b.Bytes, int32(count)); err != nil {
				return fmt.Errorf("%w: the batch at offset %d of partition %d: %w",
					errWrongResponse, b.BaseOffset, p, err)
			}
		}

		stats.recordRequest(took, next-from, int64(size))
		from = next
	}
	return nil
}
