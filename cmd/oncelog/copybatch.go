package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// next copies the next records of a partition as one batch, and returns how many. It may be called
// again after any error.
func (c *copyCmd) next(ctx context.Context, p *partitionCopy) (copied int64, err error) {
	if p.sent == 0 { // or only the commit has failed; by now, the target may have forgotten the key
		if err := c.send(ctx, p); err != nil || p.sent == 0 {
			return 0, err
		}
	}
	if err := c.sameSource(ctx, p); err != nil { // the append may have taken long, and the next run believes the position
		return 0, err
	}
	if _, err := c.source.CommitPosition(ctx, p.topic, p.consumer, p.partition, openapi.CommitRequest{NextOffset: p.sent}); err != nil {
		return 0, err
	}
	copied = p.sent - p.offset
	p.offset, p.committed, p.sent = p.sent, p.sent, 0
	return copied, nil
}

// send appends the next records to the target, or skips those that were trimmed.
func (c *copyCmd) send(ctx context.Context, p *partitionCopy) error {
	stored, next, err := c.read(ctx, p, p.offset)
	if e, ok := errors.AsType[*producer.Error](err); ok && e.Code == producer.CodeRecordsTrimmed && e.Problem.EarliestOffset != nil {
		p.offset, p.trimmed = *e.Problem.EarliestOffset, true
		return nil
	}
	if err == nil {
		err = c.sameSource(ctx, p)
	}
	if err == nil {
		err = c.sameTopics(ctx, p) // or it would leave a hole, which no later run could fill
	}
	if err == nil && len(stored) > 0 { // a cluster has offsets without records
		next, err = c.append(ctx, p, stored, next)
	}
	if err == nil {
		p.sent = next
	}
	return err
}

// sameSource fails if the offsets no longer mean the same records: the topic was created again, or <from> was restored.
func (c *copyCmd) sameSource(ctx context.Context, p *partitionCopy) error {
	_, err := c.source.Records(ctx, p.topic, p.partition, producer.Read{Cursor: p.cursor, Limit: 1, MaxBytes: 1})
	if errors.Is(err, producer.CodeRecordsTrimmed) {
		return nil
	}
	return err
}

// read returns the next batches. It passes over empty answers of a cluster, because a commit after one would change the key.
func (c *copyCmd) read(ctx context.Context, p *partitionCopy, offset int64) (stored []producer.StoredBatch, next int64, err error) {
	for ; ; offset = next {
		stored, next, err = c.source.StoredBatches(ctx, p.topic, p.partition, producer.Read{
			Offset: strconv.FormatInt(offset, 10), Limit: store.MaxReadRecords, MaxBytes: p.maxBytes / 2, // to leave room for framing
		})
		if err != nil || len(stored) > 0 || next <= offset || next >= p.end {
			return stored, next, err
		}
	}
}

// append stores what fits into a batch, and returns where to go on. The key has the committed position,
// so if an earlier run was killed before it could commit, its batch is recognised.
func (c *copyCmd) append(ctx context.Context, p *partitionCopy, stored []producer.StoredBatch, end int64) (next int64, err error) {
	key, count := p.key+strconv.FormatInt(p.committed, 10), store.MaxBatchRecords
	trimmed := p.offset > p.committed
	if trimmed {
		count = 1 // so that nothing is left of this batch if more is trimmed before the commit
	}
	body, next, err := p.join(stored, end, count)
	if err != nil {
		return 0, err
	}
	_, err = c.target.AppendKeyed(ctx, p.topic, p.partition, key, body)
	if !errors.Is(err, producer.CodeKeyReused) {
		return next, err
	}
	// That batch had another length: the partition ended there, or <from> returned more or less, which depends on its
	// memory. It is the last one that was copied.
	to, err := c.target.Partition(ctx, p.topic, p.partition)
	if err != nil {
		return 0, err
	}
	last, err := c.target.Batches(ctx, p.topic, p.partition, to.NextOffset-1, 1)
	if err != nil {
		return 0, err
	}
	if len(last.Items) == 0 {
		return 0, fmt.Errorf("the last records of the partition are no longer in %s", c.To)
	}
	if trimmed { // what is left of that batch has been copied
		from, err := c.source.Version(ctx)
		if err == nil && from.Cluster != "" { // it has offsets without records, so counting would not find the end
			err = c.askWhere(p, "the cluster has deleted some records of the last batch that was copied to "+c.To)
		}
		return max(p.offset, p.committed+int64(last.Items[0].Count)), err
	}
	for {
		if body, next, err = p.join(stored, end, int(last.Items[0].Count)); err != nil {
			return 0, err
		}
		_, err = c.target.AppendKeyed(ctx, p.topic, p.partition, key, body)
		if next < end || !errors.Is(err, producer.CodeKeyReused) {
			return next, err
		}
		more, after, failed := c.read(ctx, p, end)
		if failed != nil || len(more) == 0 {
			return 0, cmp.Or(failed, err)
		}
		stored, end = append(stored, more...), after
	}
}

// join makes a batch of at most count records, and returns the offset behind them. A record
// without a timestamp gets the time at which it first arrived.
func (p *partitionCopy) join(stored []producer.StoredBatch, end int64, count int) (body []byte, next int64, err error) {
	const framing = 104 // what a record may take besides its payload and media type, in a Kafka cluster too
	var out batch.Builder
	size := 0
	for _, b := range stored {
		records, err := batch.NewReader(b.Bytes)
		if err != nil {
			return nil, 0, err
		}
		var r batch.Record
		for offset := b.BaseOffset; ; offset++ {
			if ok, err := records.Next(&r); err != nil {
				return nil, 0, err
			} else if !ok {
				break
			}
			if offset < p.offset {
				continue
			}
			size += r.PayloadBytes() + 5*len(r.Headers) + len(r.ContentType) + framing
			switch {
			case out.Len() == count || out.Len() > 0 && size > p.maxBytes:
				return out.Encode().Bytes, offset, nil
			case r.Timestamp == batch.NoTimestamp:
				r.Timestamp = b.AppendedAt.UnixMilli()
			}
			out.Add(&r)
		}
	}
	return out.Encode().Bytes, end, nil
}
