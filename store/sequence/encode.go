package sequence

import (
	"encoding/binary"
	"errors"
)

// ErrEncoding means that bytes are not the encoding of a [State].
var ErrEncoding = errors.New("sequence: not an encoded state")

// encodingVersion is the first byte of every encoded state.
const encodingVersion = 1

const (
	flagExpired = 1 << 0
	knownFlags  = flagExpired
)

// AppendBinary appends the encoding of s to b: a version byte, a flag byte, then
// unsigned varints and digests. A tombstone is its epoch, next sequence and expiry
// time; a live state its epoch and next sequence, one more than the prior epoch, the
// sequence that the prior epoch had come to, the number of remembered batches, how many of
// them are of the prior epoch, and for each, oldest first, base offset, arrival time, count
// and digest. Each state has exactly one encoding. A state that does not exist has none and
// must not be passed.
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

// DecodeState reads one state from the front of b and returns the rest. It accepts
// exactly what [State.AppendBinary] writes and fails with [ErrEncoding] otherwise.
func DecodeState(b []byte) (State, []byte, error) {
	if len(b) < 2 || b[0] != encodingVersion || b[1]&^knownFlags != 0 {
		return State{}, nil, ErrEncoding
	}
	d := stateDecoder{rest: b[2:]}
	s := State{exists: true, expired: b[1]&flagExpired != 0}
	s.epoch = d.readUvarint(Max)
	s.nextSeq = d.readUvarint(Max + 1)
	if s.expired {
		s.prevEpoch, s.timestamps[0] = -1, d.readUvarint(Max)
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

// stateDecoder takes fields from the front of a byte slice and remembers the first fault.
type stateDecoder struct {
	rest []byte
	err  error
}

// readRecentBatches reads the remembered batches of a live state.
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
	if _, _, first := s.findRecentBatch(0, int(s.numPrevEpochBatches), s.prevEpochNextSeq, Attempt{}); first < 0 || s.FirstSeq() < 0 {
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

// readUvarint reads a varint of the shortest form that is at most limit.
func (d *stateDecoder) readUvarint(limit uint64) int64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 || v > limit || (n > 1 && d.rest[n-1] == 0) {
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
