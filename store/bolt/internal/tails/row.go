package tails

import (
	"cmp"
	"encoding/binary"
	"math"

	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/sequence"
)

const (
	// rowHeaderBytes is the space that a row takes in a page besides its value.
	rowHeaderBytes = 16 + row.OffsetKeyLen
	// typicalEventBytes is enough for most encoded events, without their batches.
	typicalEventBytes = 48
)

// A Key identifies a row. Each checkpoint has a higher number than all rows, so it writes at the end of the bucket.
type Key struct{ Checkpoint, UID uint64 }

// Compare orders keys as the bucket does.
func (k Key) Compare(other Key) int {
	return cmp.Or(cmp.Compare(k.Checkpoint, other.Checkpoint), cmp.Compare(k.UID, other.UID))
}

// Bytes returns the key in the bucket. The keys of a long row's further pieces begin with it.
func (k Key) Bytes() []byte { return row.OffsetKey(k.Checkpoint, int64(k.UID)) }

// Next returns the lowest key after k.
func (k Key) Next() Key { return Key{k.Checkpoint, k.UID + 1} }

// estimateValueBytes returns about how long the encoding of events is.
func estimateValueBytes(events []event.Event) int64 {
	const numbersAndChecksum = 16
	return numbersAndChecksum + int64(len(events))*typicalEventBytes + event.SizeOfBatches(events)
}

// encode returns the value of a row, without its checksum. The events must be consecutive, and at least one.
func encode(events []event.Event) []byte {
	b := make([]byte, 0, estimateValueBytes(events))
	b = binary.AppendUvarint(b, events[0].Number)
	b = binary.AppendUvarint(b, uint64(events[0].Offset))

	for i := range events {
		// The batch has its own length, because the event of a deleted segment keeps its Length but has no batch.
		b = row.AppendText(events[i].AppendEncoded(b), events[i].Batch)
	}
	return b
}

// decode appends the events of an encoded row to out. Their batches point into value.
func decode(out []event.Event, value []byte) ([]event.Event, error) {
	b := row.Reader{Rest: value}
	number, offset := uint64(b.Number(math.MaxInt64)), b.Number(sequence.Max)

	for {
		e := event.Event{Number: number, Offset: offset}
		e.DecodeFrom(&b)
		if batch := b.Text(); len(batch) > 0 {
			e.Batch = batch
		}
		if b.Failed || e.Batch != nil && int64(len(e.Batch)) != e.Length {
			return nil, row.ErrDamaged
		}

		out = append(out, e)
		if len(b.Rest) == 0 {
			return out, nil
		}
		number, offset = number+1, e.NextOffset()
	}
}

// offsetsOfBatches returns the offsets for which consecutive events have batches.
func offsetsOfBatches(events []event.Event) records.Span {
	for i := range events {
		if events[i].Batch != nil {
			return records.Span{From: events[i].Offset, To: events[len(events)-1].NextOffset()}
		}
	}
	return records.Span{}
}
