package server_test

import (
	"encoding/json/v2"
	"errors"
	"strconv"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// toStoreError converts a client's error back into the engine's error that caused it.
func toStoreError(err error) error {
	if e, ok := errors.AsType[*producer.Error](err); ok && e.Problem != nil {
		return problemToStoreError(e.Problem, err)
	}
	return err
}

func problemToStoreError(p *openapi.Problem, err error) *store.Error {
	out := &store.Error{
		Code: store.Code(p.Code), Detail: p.Detail, Err: err, Limit: valueOrZero(p.Limit), Actual: valueOrZero(p.Actual),
	}
	if len(p.Errors) > 0 {
		out.Pointer = p.Errors[0].Pointer
	}

	switch out.Code {
	case store.CodeConsumerFenced, store.CodeOffsetBehind:
		out.Committed = *p.NextOffset
		return out
	case store.CodeKeyReused:
		out.Original = &store.Position{Partition: store.Partition{Number: *p.Partition}, Offset: *p.OriginalOffset}
		return out
	}
	if p.EarliestOffset != nil || p.NextOffset != nil {
		out.Bounds = &store.Bounds{Earliest: valueOrZero(p.EarliestOffset), HighWatermark: valueOrZero(p.NextOffset)}
	}

	hasSequence := p.ExpectedSeq != nil || p.ReceivedSeq != nil || p.LastSeq.Present
	hasEpoch := p.CurrentEpoch.Present || p.LastEpoch != nil
	if hasSequence || hasEpoch || p.OriginalOffset != nil || out.Code == store.CodeProducerFenced {
		out.Sequence = &store.SequenceError{
			ExpectedSeq: valueOrZero(p.ExpectedSeq), ReceivedSeq: valueOrZero(p.ReceivedSeq), LastSeq: p.LastSeq.Value,
			CurrentEpoch: p.CurrentEpoch.Value, LastEpoch: valueOrZero(p.LastEpoch), OriginalOffset: -1,
			Outcome: map[openapi.Outcome]sequence.Outcome{
				openapi.Applied: sequence.Applied, openapi.Unknown: sequence.Unknown,
			}[p.Outcome],
		}
		if p.OriginalOffset != nil {
			out.Sequence.OriginalOffset = *p.OriginalOffset
		}
		if p.ExpiredAt != nil {
			out.Sequence.ExpiredAt = mustParseTime(*p.ExpiredAt)
		}
	}

	return out
}

func ackOf(a openapi.AppendResponse) store.Ack {
	ack := store.Ack{BaseOffset: -1, LastOffset: -1, NextSeq: -1, Duplicate: a.Duplicate}
	if a.BaseOffset != nil {
		ack.BaseOffset, ack.LastOffset = *a.BaseOffset, *a.LastOffset
	}
	if a.NextSeq != nil {
		ack.NextSeq = *a.NextSeq
	}
	ack.AppendedAt, ack.KeyExpiresAt = parseOptionalTime(a.AppendedAt), parseOptionalTime(a.KeyExpiresAt)
	return ack
}

// parseOptionalTime parses a time, and returns the zero time for nil.
func parseOptionalTime(s *string) (t time.Time) {
	if s != nil {
		t = mustParseTime(*s)
	}
	return t
}

func valueOrZero(n *int64) int64 {
	if n == nil {
		return 0
	}
	return *n
}

func crcOf(s string) uint32 {
	n, err := strconv.ParseUint(s, 16, 32)
	if err != nil {
		panic(err)
	}
	return uint32(n)
}

// wireConfig converts a config through JSON. It sets every field, so it panics if openapi.TopicConfig lacks one.
func wireConfig(c store.Config) (out openapi.TopicConfig) {
	b, err := json.Marshal(openapi.TopicSettings(c))
	if err != nil {
		panic(err)
	}
	if err := json.Unmarshal(b, &out, json.RejectUnknownMembers(true)); err != nil {
		panic(err)
	}
	return out
}

func topicOf(t openapi.Topic) store.Topic {
	if t.Name == "" { // there was an error
		return store.Topic{}
	}
	return store.Topic{
		Name: t.Name, ID: t.ID, Partitions: t.Partitions, Version: t.Version, CreatedAt: mustParseTime(t.CreatedAt),
		Config: store.Config(t.TopicSettings),
	}
}

func partitionOf(i openapi.Partition, topicID string) store.PartitionInfo {
	return store.PartitionInfo{
		Partition: store.Partition{Topic: i.Topic, Number: i.Partition},
		Bounds:    store.Bounds{Earliest: i.EarliestOffset, HighWatermark: i.NextOffset, TopicID: topicID},
		Bytes:     i.Bytes, Producers: i.Producers,
		Segments: convertEach(i.Segments, func(s openapi.Segment) store.Segment {
			return store.Segment{
				BaseOffset: s.BaseOffset, NextOffset: s.NextOffset, Bytes: s.Bytes, Batches: s.Batches,
				CreatedAt: mustParseTime(s.CreatedAt),
			}
		}),
	}
}

func headerOf(h openapi.BatchHeader) store.BatchHeader {
	out := store.BatchHeader{
		BaseOffset: h.BaseOffset, LastOffset: h.LastOffset, Bytes: h.Bytes, AppendedAt: mustParseTime(h.AppendedAt),
		CRC: crcOf(h.CRC),
	}
	if h.PID != nil {
		out.Producer = &store.ProducerSeq{ID: *h.PID, Epoch: *h.Epoch, BaseSeq: *h.BaseSeq}
	}
	return out
}

func stateOf(p openapi.PartitionProducer) store.ProducerState {
	return store.ProducerState{
		Partition: store.Partition{Topic: p.Topic, Number: p.Partition}, ID: p.PID, Epoch: p.Epoch,
		FirstSeq: p.FirstSeq, NextSeq: p.LastSeq + 1, LastOffset: *p.LastOffset, LastTimestamp: mustParseTime(p.LastTimestamp),
		ExpiresAt: parseOptionalTime(p.ExpiresAt),
		Recent:    convertEach(p.Recent, func(b openapi.RememberedBatch) store.RecentBatch { return store.RecentBatch(b) }),
	}
}

func summaryOf(p openapi.ProducerSummary) store.ProducerSummary {
	return store.ProducerSummary{
		ID: p.PID, Epoch: p.Epoch, Partitions: p.Partitions, LastTimestamp: mustParseTime(p.LastTimestamp),
		ExpiresAt: parseOptionalTime(p.ExpiresAt),
		Newest: store.NewestBatch{
			Partition: store.Partition{Topic: p.Newest.Topic, Number: p.Newest.Partition}, Seq: p.Newest.LastSeq,
			Offset: *p.Newest.LastOffset,
		},
	}
}

func snapshotOf(s openapi.Snapshot) store.Snapshot {
	return store.Snapshot{
		Partition: store.Partition{Topic: s.Topic, Number: s.Partition}, Offset: s.Offset, CreatedAt: mustParseTime(s.CreatedAt),
		Reason: store.SnapshotReason(s.Reason), Producers: s.Producers, Bytes: s.Bytes, CRC: crcOf(s.CRC),
	}
}
