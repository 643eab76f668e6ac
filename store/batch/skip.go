package batch

import (
	"encoding/binary"
	"fmt"
)

// Skip moves past the next n records, or to the end of the batch if fewer are left. It is faster than
// [Reader.Next], because it reads only the lengths of the records' fields, and does not validate them. Errors wrap
// [ErrMalformed].
func (r *Reader) Skip(n int) error {
	for left := min(n, int(r.count-r.nextIndex)); left > 0; {
		skipped, err := r.d.skipWithinRun(left)
		if err != nil {
			return fmt.Errorf("from record %d: %w", r.nextIndex, err)
		}

		r.nextIndex += int32(skipped)
		left -= skipped
	}
	return nil
}

// skipWithinRun moves past at least one and at most n records, and returns how many. It stops where the formats of the
// keys and values change.
func (d *decoder) skipWithinRun(n int) (int, error) {
	count, err := d.skipFormats(n)
	if err != nil {
		return 0, err
	}

	end := endOfRecords(d.records, count)
	if end > len(d.records) {
		return 0, newMalformedError("it ends early")
	}

	d.records = d.records[end:]
	return count, nil
}

// skipFormats is like skipWithinRun, but moves only past the formats of the records, which it leaves in d.form.
func (d *decoder) skipFormats(n int) (int, error) {
	if err := d.decodeKeyValueFormats(); err != nil {
		return 0, err
	}

	further := min(uint64(n-1), d.runRemaining)
	d.runRemaining -= further
	return 1 + int(further), nil
}

// endOfRecords returns the index after the first n records of data. It is above len(data) if they are incomplete.
func endOfRecords(data []byte, n int) (at int) {
	for range n {
		if at >= len(data) {
			return len(data) + 1
		}
		flags := data[at]
		at++

		if flags&recordHasTimestamp != 0 {
			_, at = lengthAt(data, at)
		}
		if flags&recordHasKey != 0 {
			at = endOfField(data, at)
		}
		if flags&recordTombstone == 0 {
			at = endOfField(data, at)
		}
		if flags&recordHasHeaders != 0 {
			at = endOfHeaders(data, at)
		}
	}
	return at
}

func endOfHeaders(data []byte, at int) int {
	count, at := lengthAt(data, at)
	for ; count > 0 && at <= len(data); count-- {
		endOfName := endOfField(data, at)
		at = endOfField(data, endOfName)
	}
	return at
}

// endOfField returns the index after the length-prefixed bytes at an index.
func endOfField(data []byte, at int) int {
	length, start := lengthAt(data, at)
	return start + length
}

// lengthAt returns the varint at an index, and the index after it. A value above len(data) is returned as len(data),
// so that sums cannot overflow. If there is no varint, the returned index is above len(data).
func lengthAt(data []byte, at int) (length, next int) {
	// This is a fast path for lengths that fit in one byte.
	if at < len(data) && data[at] < 0x80 {
		return int(data[at]), at + 1
	}

	value, width := binary.Uvarint(data[min(at, len(data)):])
	if width <= 0 {
		return 0, len(data) + 1
	}
	return int(min(value, uint64(len(data)))), at + width
}
