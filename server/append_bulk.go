package server

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
)

// maxParallelCommits is how many units of one request wait in the engine at a time. They share a write to disk, or a round trip
// to the bucket; one after the other, a request for a thousand partitions would take a thousand of those.
const maxParallelCommits = 64

// commitRemainingPartitions commits all but the first of a request's units, which are appends to the partitions of one topic. It returns
// an answer for each unit. The caller has committed the first alone, so that a refusal of the whole topic changes nothing.
func (s *Server) commitRemainingPartitions(ctx context.Context, st store.Engine, units []store.Unit, first store.Ack) ([]store.Ack, error) {
	acks := make([]store.Ack, len(units))
	if acks[0] = first; len(units) == 1 {
		return acks, nil
	}
	limited, cancel := context.WithTimeout(ctx, s.options.CommitTimeout)
	defer cancel()
	caller, failures := store.Behalf(ctx).Caller, make([]error, len(units))
	var group errgroup.Group
	group.SetLimit(maxParallelCommits)
	for i := 1; i < len(units); i++ {
		group.Go(func() error {
			units[i].Caller = caller
			one, err := st.Commit(limited, units[i])
			if failures[i] = s.mapCommitTimeout(ctx, err); err == nil {
				acks[i] = one[0]
			}
			return failures[i]
		})
	}
	err := group.Wait()
	if err == nil {
		return acks, nil
	}
	for i, failure := range failures {
		if failure == nil && !acks[i].Duplicate || failure != nil && problem.Answer(failure, http.Header{}).Outcome == openapi.Unknown {
			return nil, newPartialWriteError(ctx, err)
		}
	}
	return nil, err
}

// newPartialWriteError returns the problem for a request that has failed although some of its records may be stored.
func newPartialWriteError(ctx context.Context, err error) error {
	const advice = "; the records for other partitions may be stored, so send the same request again to store the rest"
	if errors.Is(access.Err(ctx), access.ErrEnded) {
		return problem.New(store.CodeCommitTimeout, "the caller's rights changed during the request"+advice)
	}
	p := problem.Answer(err, http.Header{})
	out := &problem.Error{Code: store.Code(p.Code), Detail: p.Detail + advice, Outcome: openapi.Unknown, Cause: err}
	if p.Limit != nil && p.Actual != nil {
		out.Limit, out.Actual = *p.Limit, *p.Actual
	}
	return out
}

// newBulkAppendResponse returns the answer to a request whose units have all been committed.
func newBulkAppendResponse(ctx context.Context, st store.Engine, b *codec.Bulk, acks []store.Ack) openapi.AppendRecordResponse {
	first := findUnitWithFirstNewRecord(ctx, st, b, acks)
	out := toAppendRecordResponse(&b.Units[first], &acks[first])
	out.WithoutKey = b.WithoutKey
	if b.Keys != nil {
		out.Count = 0
		for i := range acks {
			out.Count += int64(b.Units[i].Appends[0].Batch.Count - acks[i].DuplicateRecords)
		}
		out.Duplicates = new(int64(len(b.Keys)) - out.Count)
	}
	return out
}

// findUnitWithFirstNewRecord returns the index of the unit that has the first of the records that were stored now; 0 if none was.
func findUnitWithFirstNewRecord(ctx context.Context, st store.Engine, b *codec.Bulk, acks []store.Ack) int {
	unitOf := map[int]int{} // for each partition that has got records, the index of its unit
	for i := range acks {
		if !acks[i].Duplicate {
			unitOf[b.Units[i].Appends[0].Partition.Number] = i
		}
	}
	earliest := max(slices.IndexFunc(acks, func(a store.Ack) bool { return !a.Duplicate }), 0)
	keys, ok := store.As[store.Keys](st)
	if !ok || len(unitOf) < 2 || acks[earliest].DuplicateRecords == 0 { // units are in the order of their first records
		return earliest
	}
	// The engine tells how many records it has left out, but not which. Their keys tell where each one is.
	u := &b.Units[0]
	for _, key := range b.Keys {
		p, at, err := keys.Key(store.Peek(ctx), u.Principal, u.Appends[0].Partition.Topic, key)
		if err != nil {
			break
		}
		if i, ok := unitOf[p.Number]; ok && at.BaseOffset == acks[i].BaseOffset {
			return i
		}
	}
	return earliest
}

// toAppendRecordResponse returns the answer to a unit with one append that a sender has written.
func toAppendRecordResponse(u *store.Unit, ack *store.Ack) openapi.AppendRecordResponse {
	a := &u.Appends[0]
	where := toAppendResponse(a.Partition, ack)
	return openapi.AppendRecordResponse{
		Topic: where.Topic, Partition: where.Partition, Offset: where.BaseOffset, Count: ackedRecordCount(a, ack),
		Duplicate: where.Duplicate, AppendedAt: where.AppendedAt, KeyExpiresAt: where.KeyExpiresAt,
	}
}

// ackedRecordCount returns how many records an append stands for. For a retry, the first attempt may have had other lines.
func ackedRecordCount(a *store.Append, ack *store.Ack) int64 {
	if ack.BaseOffset < 0 {
		return int64(a.Batch.Count)
	}
	return ack.LastOffset - ack.BaseOffset + 1
}

// newEmptyAppendResponse returns the answer to a body without records. The number of the partition may be −1.
func newEmptyAppendResponse(p store.Partition, b *codec.Bulk) openapi.AppendRecordResponse {
	out := openapi.AppendRecordResponse{Topic: p.Topic, Partition: max(p.Number, 0), WithoutKey: b.WithoutKey}
	if b.Keys != nil {
		out.Duplicates = new(int64)
	}
	return out
}

func writeAppendRecordResponse(x *request.Exchange, response openapi.AppendRecordResponse) error {
	if response.Duplicate {
		x.Header()["Idempotent-Replayed"] = valueTrue
	}
	return x.JSON(http.StatusOK, response)
}
