package records

import "github.com/oncelog/oncelog/store/batch"

// TakeVerified reads the next row, which may be a batch or a pack, and verifies the checksums of its batches. It needs
// no event, and so cannot tell whether the row is stored under the right key. The result is valid until the next
// call. The cursor advances even on error.
func (r *Cursor) TakeVerified() ([]Part, error) {
	parts, err := r.takeParts()
	for _, p := range parts {
		if err := batch.Verify(p.Bytes, int32(p.To-p.From)); err != nil {
			return nil, err
		}
	}
	return parts, err
}

func (r *Cursor) takeParts() ([]Part, error) {
	if !r.IsBatch() {
		pack, err := r.TakePack()
		if err != nil {
			return nil, err
		}
		return pack.Parts, nil
	}

	offset := r.Offset()
	value, err := r.readNextRow()
	if err != nil || len(value) < batch.HeaderLen {
		return nil, ErrPieces
	}
	r.singlePart[0] = Part{Span{offset, offset + int64(batch.Count(value))}, value}
	return r.singlePart[:], nil
}

// Includes reports whether p is the batch that b describes, or lies within it.
func (b Batch) Includes(p Part) bool {
	if p.Span == b.Span {
		return b.matchesLengthAndCRC(p.Bytes)
	}
	return b.From <= p.From && p.To <= b.To
}

// IsIntactBatch reports whether an encoded batch passes its own checksum.
func IsIntactBatch(encoded []byte) bool {
	return len(encoded) >= batch.HeaderLen && batch.Verify(encoded, batch.Count(encoded)) == nil
}
