package store

import (
	"context"

	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/sequence"
)

// MaxErasedAtOnce is how many offsets one [Erasure] may have.
const MaxErasedAtOnce = 10_000

// Eraser erases single records. An erased record leaves a hole: reads skip its offset, and nothing else about the
// partition or its producers changes, so no retry brings it back.
type Eraser interface {
	// Erase returns how many of the records could be read until now. It is as durable as Commit, and works while
	// the store is full. If it fails, nothing is erased; see [Erasure.Check] for the reasons.
	Erase(ctx context.Context, e Erasure) (erased int, err error)
}

// Erasure names the records to erase.
type Erasure struct {
	Partition Partition
	// Offsets may have any order, and repeats. Those below the earliest offset are erased if they are still stored.
	Offsets []int64
	// TopicID is the topic in which the offsets were found. "": whichever has the name now.
	TopicID string
}

// Check returns why a partition with these bounds refuses the erasure: CodeInvalidArgument, CodePositionLost if
// it belongs to another topic, or CodeOffsetOutOfRange for an offset at or above the high watermark.
func (e *Erasure) Check(b Bounds) error {
	if n := len(e.Offsets); n == 0 || n > MaxErasedAtOnce {
		return Errorf(CodeInvalidArgument, "an erasure has 1 to %d offsets, not %d", MaxErasedAtOnce, n)
	}
	if e.TopicID != "" && e.TopicID != b.TopicID {
		return &Error{Code: CodePositionLost, Detail: "the topic was deleted and created again", Bounds: &b}
	}
	for _, offset := range e.Offsets {
		if offset < 0 {
			return Errorf(CodeInvalidArgument, "offset %d is negative", offset)
		}
		if offset >= b.HighWatermark {
			refusal := Errorf(CodeOffsetOutOfRange, "there is no record at offset %d yet: the partition ends before offset %d", offset, b.HighWatermark)
			refusal.Bounds = &b
			return refusal
		}
	}
	return nil
}

// Part returns the header of an unbroken part of a batch with some erased or trimmed records. The part begins at an
// offset, and is encoded as a batch of its own.
func (h BatchHeader) Part(offset int64, encoded []byte, erased int32) BatchHeader {
	if h.Producer != nil {
		h.Producer = &ProducerSeq{ID: h.Producer.ID, Epoch: h.Producer.Epoch, BaseSeq: h.Producer.BaseSeq + offset - h.BaseOffset}
	}
	h.BaseOffset, h.LastOffset = offset, offset+int64(batch.Count(encoded))-1
	h.Bytes, h.CRC, h.Digest, h.Erased = int64(len(encoded)), batch.CRC(encoded), sequence.Digest{}, erased
	return h
}

// Tidier is implemented by engines that remove deleted records from their files in the background.
type Tidier interface {
	// Tidy starts a round of that work, and returns when a round that began after the call has ended. Then no file
	// has a record that was erased, trimmed or deleted before the call.
	// If ctx ends first, the round goes on.
	Tidy(ctx context.Context) error
}
