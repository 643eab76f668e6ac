package relay

import (
	"bytes"
	"context"
	"fmt"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/transfer"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// A topic has the same ID on both servers if one was restored from a backup of the other. The target then has records
// of the source that no bookmark accounts for.

// checkCopyIsEmpty returns an [undecidedError] if such a partition has records on both servers.
func (r *relay) checkCopyIsEmpty(ctx context.Context, h *history, source probeResult) error {
	if source.earliest == source.end {
		return nil
	}

	var target openapi.Partition
	err := r.target.retry(ctx, func() (err error) {
		target, err = r.Target.Partition(ctx, h.topic, h.number)
		return err
	})
	if err != nil {
		return fmt.Errorf("%s in %s: %w", h.topicPartition, r.To, err)
	}
	if target.NextOffset == 0 {
		return nil
	}

	return &undecidedError{fmt.Sprintf("%s: %s has records but no bookmark, and one server was restored from a backup "+
		"of the other, so the relay could store those records again; %s",
		h.topicPartition, r.To, r.adviseStartInCopy(ctx, h, source, &target))}
}

// adviseStartInCopy says how to go on after the records that both servers have.
func (r *relay) adviseStartInCopy(
	ctx context.Context, h *history, source probeResult, target *openapi.Partition,
) string {
	if target.NextOffset < source.earliest {
		return r.newDeletedError(h, target.NextOffset, source.earliest).Error()
	}

	from, end := max(source.earliest, target.EarliestOffset), min(source.end, target.NextOffset)
	next, err := r.findFirstDifference(ctx, h.topicPartition, from, end)
	if err == nil && next == from && from > source.earliest {
		err = fmt.Errorf("the target has deleted the offsets below %d", from)
	}

	switch {
	case err != nil:
		return fmt.Sprintf("the records cannot be compared (%v); if only one server has got new records since that "+
			"backup, run the following, and otherwise with the source's offset of the first record that the target "+
			"lacks: %s", err, r.seekCommand(h.topicPartition, end))
	case next < end:
		return fmt.Sprintf("the servers have different records from offset %d on; if a relay has already moved some of "+
			"those, seek past them, and otherwise run: %s", next, r.seekCommand(h.topicPartition, next))
	}
	return "to go on with the first record that the target lacks, run: " + r.seekCommand(h.topicPartition, next)
}

// findFirstDifference returns the first offset in [from, end) at which the servers have different records, or end. It
// is a binary search, because copies are equal up to the backup, and then diverge.
func (r *relay) findFirstDifference(ctx context.Context, p topicPartition, from, end int64) (int64, error) {
	for from < end {
		middle := from + (end-from)/2
		isSame, err := r.haveSameRecord(ctx, p, middle)
		if err != nil {
			return 0, err
		}

		if isSame {
			from = middle + 1
		} else {
			end = middle
		}
	}
	return from, nil
}

// haveSameRecord compares the servers' records at an offset.
func (r *relay) haveSameRecord(ctx context.Context, p topicPartition, offset int64) (bool, error) {
	read := func(side *server, client *producer.Client) (record *batch.Record, err error) {
		err = side.retryOptional(ctx, func() (err error) {
			record, err = transfer.RecordAt(ctx, client, p.topic, p.number, offset)
			return err
		})
		if err == nil && record == nil {
			err = fmt.Errorf("%s has erased offset %d", side.url, offset)
		}
		return record, err
	}

	a, err := read(r.source, r.Source)
	if err != nil {
		return false, err
	}
	b, err := read(r.target, r.Target)
	if err != nil {
		return false, err
	}
	return a.Timestamp == b.Timestamp && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value), nil
}
