package store

import (
	"errors"
	"fmt"
	"time"

	"github.com/oncelog/oncelog/store/sequence"
)

// Code classifies an [Error]. Codes are part of the HTTP API.
type Code string

// Codes of topics, partitions and offsets.
const (
	CodeUnknownTopic     Code = "unknown-topic"
	CodeUnknownPartition Code = "unknown-partition"
	CodeTopicExists      Code = "topic-exists"
	CodeTopicDeleting    Code = "topic-deleting"
	CodeTopicClosed      Code = "topic-closed"
	CodeInvalidArgument  Code = "invalid-argument"
	CodeTooLarge         Code = "too-large"
	CodeRecordsTrimmed   Code = "records-trimmed"
	CodeOffsetOutOfRange Code = "offset-out-of-range"
	CodePositionLost     Code = "position-lost" // the position is from another topic or history
	CodeRecordsDamaged   Code = "records-damaged"
	CodeUnknownSnapshot  Code = "unknown-snapshot"
	CodeVersionMismatch  Code = "version-mismatch"
)

// Codes of producers and their sequences.
const (
	CodeIdempotenceRequired Code = "idempotence-required"
	CodeUnknownProducerID   Code = "unknown-producer-id"
	CodeForbidden           Code = "forbidden" // it belongs to another principal
	CodeProducersExhausted  Code = "producers-exhausted"
	CodeSequenceReused      Code = "sequence-reused"
	CodeSequenceOverlap     Code = "sequence-overlap"
	CodeOutOfOrderSequence  Code = "out-of-order-sequence"
	CodeProducerFenced      Code = "producer-fenced"
	CodeProducerExpired     Code = "producer-expired"
)

// Codes of keys, conditions and consumers.
const (
	CodeUnknownKey      Code = "unknown-key"
	CodeKeyReused       Code = "key-reused"
	CodeOffsetMismatch  Code = "offset-mismatch"
	CodeUnknownConsumer Code = "unknown-consumer"
	CodeConsumerFenced  Code = "consumer-fenced"
	CodeOffsetBehind    Code = "offset-behind"
	CodeUnsupported     Code = "unsupported"
)

// Codes of webhooks.
const (
	CodeBadSignature   Code = "bad-signature"
	CodeUnknownSource  Code = "unknown-source"
	CodeUnknownPush    Code = "unknown-push"
	CodeConsumerPushed Code = "consumer-pushed"
	CodePushPaused     Code = "push-paused"
	CodeTargetRefused  Code = "target-refused"
)

// Codes of an engine that cannot serve at the moment.
const (
	CodeOverloaded    Code = "overloaded"
	CodeStorageFull   Code = "storage-full"
	CodeStorageFailed Code = "storage-failed"
	CodeCommitTimeout Code = "commit-timeout"
	CodeNotReady      Code = "not-ready"
	CodeDraining      Code = "draining"
	CodeInternal      Code = "internal"
)

// Error is an error with a code. Detail is shown to clients; Err is only for the log.
type Error struct {
	Code   Code
	Detail string
	Err    error

	// Sequence is set for the codes of package sequence.
	Sequence *SequenceError
	// Pointer is a JSON pointer (RFC 6901) to the cause of the error in the request: to the
	// member for CodeInvalidArgument, or to the append in a unit with several, such as
	// /appends/1.
	Pointer string
	// Limit and Actual are set for CodeTooLarge, in bytes or records.
	Limit, Actual int64
	// Bounds is set for CodeRecordsTrimmed, CodeOffsetOutOfRange, CodeOffsetMismatch
	// and CodePositionLost.
	Bounds *Bounds
	// Original is the position of the first append with the key, for CodeKeyReused.
	Original *Position
	// Committed is the committed position, for CodeConsumerFenced and CodeOffsetBehind.
	Committed int64
}

// SequenceError has the information that a refused producer needs to continue. The comments
// list the codes for which a field is set.
type SequenceError struct {
	ExpectedSeq int64 // out-of-order, overlap
	ReceivedSeq int64 // all
	// LastSeq is the last stored sequence; nil if it is unknown (out-of-order, expired).
	LastSeq *int64
	// CurrentEpoch is nil if the producer is unknown (out-of-order, fenced).
	CurrentEpoch *int64
	// LastEpoch is the producer's last epoch or, if LastSeq is nil, an upper bound of it
	// (expired).
	LastEpoch      int64
	ExpiredAt      time.Time // expired
	OriginalOffset int64     // reused; fenced: the offset of this batch, −1 if unknown
	// Outcome says whether the batch was stored before (fenced).
	Outcome sequence.Outcome
	// Passing says that the gap is small: the missing batches were probably just overtaken and
	// may still arrive (out-of-order).
	Passing bool
	// Held is how long the batch waited for its predecessors.
	Held time.Duration
}

// Error returns the code, the detail and the cause.
func (e *Error) Error() string {
	s := string(e.Code)
	if e.Detail != "" {
		s += ": " + e.Detail
	}
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Is reports whether target is an [*Error] with the same code, as in
// errors.Is(err, &Error{Code: c}).
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code
}

// Errorf returns an [*Error] with a code and a formatted detail.
func Errorf(c Code, format string, args ...any) *Error {
	return &Error{Code: c, Detail: fmt.Sprintf(format, args...)}
}

// UnknownTopic is the error for a topic that does not exist.
func UnknownTopic(name string) *Error {
	return Errorf(CodeUnknownTopic, "there is no topic %+.249q", name)
}

// UnknownPartition is the error for a partition that does not exist. The topic has n partitions.
func UnknownPartition(p Partition, n int) *Error {
	if n == 1 {
		return Errorf(CodeUnknownPartition, "topic %s has 1 partition, number 0; there is no %d", p.Topic, p.Number)
	}
	return Errorf(CodeUnknownPartition, "topic %s has %d partitions, 0 to %d; there is no %d", p.Topic, n, n-1, p.Number)
}

// CodeOf returns the code of err; "" for nil, and CodeInternal for an error without a code.
func CodeOf(err error) Code {
	if err == nil {
		return ""
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return CodeInternal
}
