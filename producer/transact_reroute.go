package producer

import (
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// This file routes a transaction's records again if the server refuses a partition count as outdated. The transaction
// keeps its idempotency key, and the refusal comes after the check for duplicates, so nothing can be stored twice.

// maxTransactionAppends is the server's limit on the partitions that one transaction appends to.
const maxTransactionAppends = 100

// A transactionSender makes the attempts of one call of [Producer.Transact].
type transactionSender struct {
	tx    *Tx
	key   string
	fence *nameFence

	request openapi.TransactionRequest
	body    []byte
	// hasMixedCounts means that one append has records that were routed with different counts. The server could check
	// only one of them.
	hasMixedCounts bool
	hasMoved       bool // the appends are no longer those that [Tx.Appends] has returned
}

func (s *transactionSender) encode() (err error) {
	s.request, s.hasMixedCounts = s.tx.buildRequest()
	if s.body, err = encodeTransaction(s.request); err != nil {
		e := newInvalidArgumentError("cannot encode the transaction")
		e.Err = err
		return e
	}
	return nil
}

// attempt sends the transaction. If a lookup confirms the counts that the server has refused, a second refusal is final,
// because a stale cache on the way would otherwise cause an endless loop.
func (s *transactionSender) attempt(ctx context.Context) error {
	for areCountsConfirmed := false; ; {
		if !s.hasMixedCounts {
			_, err := s.tx.p.client.transaction(ctx, s.key, s.fence, s.request, s.body)
			if !errors.Is(err, CodeOffsetMismatch) || areCountsConfirmed {
				return s.withoutOutdatedPointers(err)
			}
		}

		hasMoved, err := s.tx.routeAgain(ctx)
		if err != nil {
			return err
		}
		s.hasMoved, areCountsConfirmed = s.hasMoved || hasMoved, !hasMoved
		if err := s.encode(); err != nil {
			return err
		}
		if count := len(s.request.Appends); count > maxTransactionAppends {
			// The server's refusal would raise a finding, although a worker just sends fewer results at once.
			return newInvalidArgumentError("with the new partition count, the transaction appends to %d partitions; "+
				"at most %d are allowed", count, maxTransactionAppends)
		}
	}
}

// withoutOutdatedPointers keeps a worker from blaming the wrong record. It looks the index of a refused append up in
// the list that it had before the records were moved.
func (s *transactionSender) withoutOutdatedPointers(err error) error {
	if e := asError(err); s.hasMoved && e != nil && e.Problem != nil {
		e.Problem.Errors = slices.DeleteFunc(e.Problem.Errors, func(m openapi.MemberError) bool {
			return strings.HasPrefix(m.Pointer, "/appends/")
		})
	}
	return err
}

// routeAgain looks the transaction's topics up, and chooses another partition for each record whose count is outdated.
// After an error, the records are unchanged.
func (tx *Tx) routeAgain(ctx context.Context) (hasMoved bool, err *Error) {
	records := slices.Clone(tx.records)
	topics := map[string]*topicMetadata{}
	for i := range records {
		r := &records[i]
		if r.partitionCount == 0 {
			continue
		}

		if topics[r.topic] == nil {
			if topics[r.topic], err = tx.p.lookUpTopicAgain(ctx, r.topic); err != nil {
				return false, new(*err) // other callers share the error, and retryWrite changes its outcome
			}
		}

		to, err := tx.routeWith(topics[r.topic], r.toRecord(), r.payloadBytes)
		if err != nil {
			return false, err
		}
		if to.partitionCount != r.partitionCount {
			r.route, hasMoved = to, true
		}
	}

	tx.records = records
	return hasMoved, nil
}

// toRecord is the reverse of toAppendRecord, as far as choosing a partition needs it.
func (r *partitionedRecord) toRecord() *Record {
	in := &r.record
	out := &Record{Topic: r.topic, Key: bytesOf(in.Key, in.KeyBase64), Value: bytesOf(in.ValueText, in.ValueBase64)}
	if in.Value != nil && string(in.Value) != "null" {
		out.Value, out.ValueFormat = in.Value, FormatJSON
	}
	if in.ContentType != nil {
		out.ContentType = *in.ContentType
	}
	if text, err := strconv.Unquote(string(in.Timestamp)); err == nil {
		out.Timestamp, _ = time.Parse(timestampLayout, text)
	}

	for _, h := range in.Headers {
		out.Headers = append(out.Headers, Header(h))
	}
	return out
}

// bytesOf returns a key or value that a request has as text or in base64, or nil if it has neither.
func bytesOf(text, encoded *string) []byte {
	switch {
	case text != nil:
		return []byte(*text)
	case encoded != nil:
		data, _ := base64.StdEncoding.DecodeString(*encoded) // this client has encoded it
		return data
	}
	return nil
}
