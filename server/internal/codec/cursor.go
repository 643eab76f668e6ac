package codec

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"hash/fnv"
	"iter"

	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// Cursor is a position that names its topic, which may be deleted and created again, and its history,
// which may end when the store is restored. Clients get one with each read, and as the id of each event.
type Cursor struct {
	topicIDHash uint64  // hash of the topic's id
	History     uint32  // the same for all of its partitions
	Partition   int     // the one to read next, or the only one
	Offsets     []int64 // of the next record in each partition, or in the only one
	Beyond      []int64 // the same for partitions that another server of a cluster knows, and this one not yet
	// LastArrivalMs is a time after which no record before the offsets has arrived; 0: unknown. Take it from bounds that
	// are no older than the offsets. Otherwise an append in between makes a good cursor look lost.
	LastArrivalMs int64
}

// The first byte of a cursor is its version, which also keeps it from consisting only of digits.
const (
	cursorVersionUntimed = 1 // gateways make only these, so older gateways can read all of theirs
	cursorVersionTimed   = 2 // has LastArrivalMs after the partition
)

// maxCursorBytes is more than any cursor has. One in a body could otherwise take many times its size in memory.
const maxCursorBytes = 12 * store.MaxPartitions

// NewCursor returns a cursor in the topic and the history of b.
func NewCursor(b *store.Bounds, partition int, offsets ...int64) Cursor {
	return Cursor{topicIDHash: topicHash(b.TopicID), History: b.History, Partition: partition, Offsets: offsets, LastArrivalMs: b.LastArrivalMs}
}

func topicHash(id string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(id)) // never fails
	return h.Sum64()
}

// String returns the cursor as text that can go into a URL.
func (c *Cursor) String() string { return string(c.appendEncoded(nil)) }

// appendEncoded appends what String returns.
func (c *Cursor) appendEncoded(to []byte) []byte {
	var memory [64]byte
	b := append(memory[:0], cursorVersionUntimed)
	b = binary.BigEndian.AppendUint64(b, c.topicIDHash)
	b = binary.BigEndian.AppendUint32(b, c.History)
	b = binary.AppendUvarint(b, uint64(c.Partition))
	if c.LastArrivalMs > 0 {
		b[0] = cursorVersionTimed
		b = binary.AppendUvarint(b, uint64(c.LastArrivalMs))
	}
	for _, offsets := range [][]int64{c.Offsets, c.Beyond} {
		for _, offset := range offsets {
			b = binary.AppendUvarint(b, uint64(offset))
		}
	}
	b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
	return base64.RawURLEncoding.AppendEncode(to, b)
}

// ParseCursor parses the text of a cursor. at is the name of its parameter or header field.
func ParseCursor(paramName, text string) (*Cursor, error) {
	const headerLen, checksumLen = 1 + 8 + 4, 4
	errInvalid := problem.Malformed(paramName, "is not what a read has given, or not the whole of it")
	if len(text) > maxCursorBytes {
		return nil, errInvalid
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil || len(b) < headerLen+checksumLen || b[0] != cursorVersionUntimed && b[0] != cursorVersionTimed {
		return nil, errInvalid
	}
	b, crc := b[:len(b)-checksumLen], binary.BigEndian.Uint32(b[len(b)-checksumLen:])
	partition, n := binary.Uvarint(b[headerLen:])
	if crc != crc32.ChecksumIEEE(b) || n <= 0 || partition >= store.MaxPartitions {
		return nil, errInvalid
	}
	c := &Cursor{topicIDHash: binary.BigEndian.Uint64(b[1:]), History: binary.BigEndian.Uint32(b[9:]), Partition: int(partition)}
	timed := b[0] == cursorVersionTimed
	for b = b[headerLen+n:]; len(b) > 0; b = b[n:] {
		var offset uint64
		if offset, n = binary.Uvarint(b); n <= 0 || offset > sequence.Max {
			return nil, errInvalid
		}
		c.Offsets = append(c.Offsets, int64(offset))
	}
	if timed {
		if len(c.Offsets) == 0 || c.Offsets[0] == 0 {
			return nil, errInvalid
		}
		c.LastArrivalMs, c.Offsets = c.Offsets[0], c.Offsets[1:]
	}
	return c, nil
}

// Positions yields each partition that the cursor has an offset for, with that offset.
func (c *Cursor) Positions() iter.Seq2[int, int64] {
	return func(yield func(int, int64) bool) {
		for number, offset := range c.Offsets {
			if len(c.Offsets) == 1 {
				number = c.Partition
			}
			if !yield(number, offset) {
				return
			}
		}
	}
}

// Offset returns the position in a partition. In one that was added after the cursor was made, that is 0.
func (c *Cursor) Offset(partition int) int64 {
	if partition >= len(c.Offsets) {
		return 0
	}
	return c.Offsets[partition]
}

// Lost fails if a partition no longer holds what there was below an offset of the cursor.
func (c *Cursor) Lost(b *store.Bounds, offset int64) *store.Error {
	var detail string
	switch {
	case c.topicIDHash != topicHash(b.TopicID):
		detail = "the position is of another topic, or of this one before it was deleted and created again"
	case !b.Continues(c.History, offset):
		detail = "the store was restored from a backup that did not have the records before this position"
	default:
		return nil
	}
	return &store.Error{Code: store.CodePositionLost, Detail: detail, Bounds: new(*b)} // a copy, so that b needs no allocation
}
