package sequence

import (
	"encoding/binary"
	"errors"
)

// ErrEncoding is returned by [DecodeState] if its input is not a valid encoding of a [State].
var ErrEncoding = errors.New("sequence: not an encoded state")

// encodingVersion is the first byte of every encoded state.
const encodingVersion = 1

const (
	flagExpired = 1 << 0
	knownFlags  = flagExpired
)

// AppendBinary appends the binary encoding of s to b. Each state has exactly one encoding. The zero State has
// none, and AppendBinary returns an error for it.
//
// The encoding starts with a version byte and a flag byte. Numbers are unsigned varints unless noted. A
// tombstone continues with its epoch, next sequence and expiry time. A live state continues with:
//   - its epoch and next sequence
//   - the previous epoch plus one, and that epoch's next sequence
//   - the number of recent batches, and how many of them belong to the previous epoch (one byte each)
//   - for each recent batch, oldest first: base offset, arrival time, record count and 16-byte digest
func (s *State) AppendBinary(b []byte) ([]byte, error) {
	if !s.exists {
		return b, errors.New("sequence: nothing to encode")
	}

	if s.expired {
		b = append(b, encodingVersion, flagExpired)
		b = binary.AppendUvarint(b, uint64(s.epoch))
		b = binary.AppendUvarint(b, uint64(s.nextSeq))
		return binary.AppendUvarint(b, uint64(s.timestamps[0])), nil
	}

	b = append(b, encodingVersion, 0)
	b = binary.AppendUvarint(b, uint64(s.epoch))
	b = binary.AppendUvarint(b, uint64(s.nextSeq))
	b = binary.AppendUvarint(b, uint64(s.prevEpoch+1))
	b = binary.AppendUvarint(b, uint64(s.prevEpochNextSeq))

	b = append(b, s.numBatches, s.numPrevEpochBatches)
	for i := range int(s.numBatches) {
		b = binary.AppendUvarint(b, uint64(s.baseOffsets[i]))
		b = binary.AppendUvarint(b, uint64(s.timestamps[i]))
		b = binary.AppendUvarint(b, uint64(s.recordCounts[i]))
		b = append(b, s.digests[i][:]...)
	}
	return b, nil
}

// DecodeState decodes one state from the front of b, and also returns the remaining bytes. It accepts only the
// canonical encoding that [State.AppendBinary] writes, and returns [ErrEncoding] for anything else.
func DecodeState(b []byte) (State, []byte, error) {
	if len(b) < 2 || b[0] != encodingVersion || b[1]&^knownFlags != 0 {
		return State{}, nil, ErrEncoding
	}

	d := stateDecoder{rest: b[2:]}
	s := State{exists: true, expired: b[1]&flagExpired != 0}
	s.epoch = d.readUvarint(Max)
	s.nextSeq = d.readUvarint(Max + 1)
	if s.expired {
		s.prevEpoch = -1
		s.timestamps[0] = d.readUvarint(Max)
	} else {
		s.prevEpoch = d.readUvarint(Max+1) - 1
		s.prevEpochNextSeq = d.readUvarint(Max + 1)
		d.readRecentBatches(&s)
	}
	if d.err != nil {
		return State{}, nil, d.err
	}
	return s, d.rest, nil
}

// A stateDecoder consumes the fields of an encoded State from a byte slice. Its error is sticky, so the caller
// checks err once after reading all fields.
type stateDecoder struct {
	rest []byte
	err  error
}

// readRecentBatches decodes the metadata of a live producer's last batches into s, and checks that it is
// consistent with the epochs and sequences already in s.
func (d *stateDecoder) readRecentBatches(s *State) {
	s.numBatches, s.numPrevEpochBatches = d.readByte(), d.readByte()
	if s.numBatches == 0 || s.numBatches > Window || s.numPrevEpochBatches >= s.numBatches {
		d.err = ErrEncoding
		return
	}

	for i := range int(s.numBatches) {
		s.baseOffsets[i] = d.readUvarint(Max)
		s.timestamps[i] = d.readUvarint(Max)
		s.recordCounts[i] = int32(d.readUvarint(1<<31 - 1))
		d.readInto(s.digests[i][:])
		if s.recordCounts[i] == 0 {
			d.err = ErrEncoding
		}
	}

	_, _, first := s.findRecentBatch(0, int(s.numPrevEpochBatches), s.prevEpochNextSeq, Attempt{})
	if first < 0 || s.FirstSeq() < 0 {
		d.err = ErrEncoding
	}
	if s.prevEpoch < 0 && (s.prevEpochNextSeq != 0 || s.numPrevEpochBatches != 0) {
		d.err = ErrEncoding
	}
}

func (d *stateDecoder) readByte() byte {
	if len(d.rest) == 0 {
		d.err = ErrEncoding
		return 0
	}
	c := d.rest[0]
	d.rest = d.rest[1:]
	return c
}

// readUvarint decodes an unsigned varint. It sets d.err if the value exceeds limit or is not in its shortest
// form.
func (d *stateDecoder) readUvarint(limit uint64) int64 {
	v, n := binary.Uvarint(d.rest)
	isOverlong := n > 1 && d.rest[n-1] == 0
	if n <= 0 || v > limit || isOverlong {
		d.err = ErrEncoding
		d.rest = nil
		return 0
	}
	d.rest = d.rest[n:]
	return int64(v)
}

func (d *stateDecoder) readInto(dst []byte) {
	if len(d.rest) < len(dst) {
		d.err = ErrEncoding
		d.rest = nil
		return
	}
	copy(dst, d.rest)
	d.rest = d.rest[len(dst):]
}
