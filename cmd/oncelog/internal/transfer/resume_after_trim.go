package transfer

import (
	"context"
	"slices"
	"strconv"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/sequence"
)

// resumeOffsetAfterTrim finds the source offset at which to resume after a crash. It handles one case: a batch
// was copied but its offset was not committed, and retention has since deleted the batch's first records from
// the source. The parameter last is that batch's header on the target.
//
// The offset is computed from the batch's record count. The result would be wrong if the deleted range had
// offset gaps, so it is confirmed by comparing record hashes on both servers.
func (c *Copier) resumeOffsetAfterTrim(
	ctx context.Context, p *Partition, last *openapi.BatchHeader,
) (next int64, err error) {
	from, err := c.Source.Limits(ctx)
	if err != nil {
		return 0, c.sourceError(err)
	}
	if from.IsGateway {
		return 0, c.newUnknownResumeOffsetError(p,
			"the cluster has deleted some records of the last batch that was copied to "+c.To)
	}

	copied, _, err := readRecordDigests(ctx, c.Target, p, last.BaseOffset, int(last.Count))
	if err != nil {
		return 0, c.targetError(err)
	}

	rest := copied[min(p.Offset-p.committed, int64(len(copied))):]
	first, offsets, err := readRecordDigests(ctx, c.Source, p, p.Offset, max(len(rest), 1))
	p.batchRecords = int64(len(rest))
	switch {
	case err != nil:
		return 0, c.sourceError(err)
	case len(rest) == 0 && (len(first) == 0 || !slices.Contains(copied, first[0])):
		return p.Offset, nil
	case slices.Equal(first, rest):
		return offsets[len(rest)-1] + 1, nil
	}
	return 0, c.newUnknownResumeOffsetError(p,
		"records have been erased and trimmed around the last batch that was copied to "+c.To)
}

// readRecordDigests reads up to n records of a partition, starting at offset, and returns their content hashes
// and offsets. A record and its copy on the other server have the same hash.
func readRecordDigests(
	ctx context.Context, server *producer.Client, p *Partition, offset int64, n int,
) (out []sequence.Digest, offsets []int64, err error) {
	var single batch.Builder
	for len(out) < n {
		stored, next, err := server.StoredBatches(ctx, p.Topic, p.Number, producer.Read{
			Offset: strconv.FormatInt(offset, 10),
			Limit:  min(n, store.MaxReadRecords),
		})
		if err != nil || next <= offset {
			return out, offsets, err
		}

		err = ForEachRecord(stored, offset, func(at int64, r *batch.Record) bool {
			single.Reset()
			single.Add(r)
			out, offsets = append(out, single.Build().Digest), append(offsets, at)
			return len(out) < n
		})
		if err != nil {
			return nil, nil, err
		}
		offset = next
	}
	return out, offsets, nil
}
