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

// Cursor is a read position that clients receive as an opaque token, with each read response and as the ID of
// each server-sent event. Besides offsets, it records the topic's ID and restore history. The server can
// therefore detect that the topic was recreated, or restored from a backup, since the cursor was issued.
type Cursor struct {
	topicIDHash uint64
	// History identifies the log's timeline, which changes when the store is restored from a backup. All
	// partitions of a topic share the value.
	History uint32
	// Partition is the partition that the cursor refers to. In a cursor for a whole topic, it is the partition
	// to read next.
	Partition int
	// Offsets holds the next offset to read in each partition. A single-partition cursor has one element.
	Offsets []int64
	// Beyond preserves the offsets of newly added Kafka partitions that this server has not discovered yet. A
	// cursor issued by another server may already include them.
	Beyond []int64
	// LastArrivalMs detects that the disk was rolled back to a snapshot. It is a Unix time in milliseconds, or
	// 0 if unknown. All records before the cursor were appended by this time, so a newer record there means
	// that offsets were reused.
	//
	// Do not read this time before the offsets, or a concurrent append would look like a rollback.
	LastArrivalMs int64
}

// The first byte of an encoded cursor is its format version. That byte also ensures that a cursor's text is
// never all digits, so it cannot be mistaken for an offset. "oncelog consume" reads the offsets from the versions that
// it knows, so a change to the layout needs a new version.
const (
	// cursorVersionUntimed is the cursor format without the LastArrivalMs timestamp. Servers in front of Kafka
	// issue only this format, because their engine does not report that time.
	cursorVersionUntimed = 1
	// cursorVersionTimed encodes LastArrivalMs after the partition number.
	cursorVersionTimed = 2
)

// maxCursorBytes is an upper bound on the length of a valid cursor. Without the limit, a huge cursor in a
// request body would decode to many times its size in memory.
const maxCursorBytes = 12 * store.MaxPartitions

// NewCursor returns a cursor at the given offsets. It also records the topic's identity and state from b, so
// that a later read can detect that the topic was recreated, restored or rolled back.
func NewCursor(b *store.Bounds, partition int, offsets ...int64) Cursor {
	return Cursor{
		topicIDHash:   hashTopicID(b.TopicID),
		History:       b.History,
		Partition:     partition,
		Offsets:       offsets,
		LastArrivalMs: b.LastArrivalMs,
	}
}

func hashTopicID(id string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(id)) // Writing to a hash never fails.
	return h.Sum64()
}

// String returns the cursor as text that can go into a URL.
func (c *Cursor) String() string { return string(c.appendEncoded(nil)) }

// appendEncoded appends the cursor in its text form, which is URL-safe base64.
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

// ParseCursor parses the text form of a cursor. paramName names the query parameter or header in the error
// message.
func ParseCursor(paramName, text string) (*Cursor, error) {
	if text == "" {
		return nil, problem.Malformed(paramName, "is empty, but must be a cursor that a read has given")
	}

	const headerLen, checksumLen = 1 + 8 + 4, 4
	errInvalid := problem.Malformed(paramName, "is not what a read has given, or not the whole of it")
	if len(text) > maxCursorBytes {
		return nil, errInvalid
	}

	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil || len(b) < headerLen+checksumLen {
		return nil, errInvalid
	}
	if b[0] != cursorVersionUntimed && b[0] != cursorVersionTimed {
		return nil, errInvalid
	}

	b, crc := b[:len(b)-checksumLen], binary.BigEndian.Uint32(b[len(b)-checksumLen:])
	partition, n := binary.Uvarint(b[headerLen:])
	if crc != crc32.ChecksumIEEE(b) || n <= 0 || partition >= store.MaxPartitions {
		return nil, errInvalid
	}

	c := &Cursor{
		topicIDHash: binary.BigEndian.Uint64(b[1:]),
		History:     binary.BigEndian.Uint32(b[9:]),
		Partition:   int(partition),
	}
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

// Offset returns the next offset to read in a partition. It returns 0 for a partition that was added after the
// cursor was issued.
func (c *Cursor) Offset(partition int) int64 {
	if partition >= len(c.Offsets) {
		return 0
	}
	return c.Offsets[partition]
}

// Lost returns a position-lost error if the cursor cannot resume at offset in the partition with bounds b. That
// happens if the cursor belongs to a different or recreated topic, or if a restore from backup dropped records
// before the offset.
func (c *Cursor) Lost(b *store.Bounds, offset int64) *store.Error {
	var detail string
	switch {
	case c.topicIDHash != hashTopicID(b.TopicID):
		detail = "the position is of another topic, or of this one before it was deleted and created again"
	case !b.Continues(c.History, offset):
		detail = "the store was restored from a backup that did not have the records before this position"
	default:
		return nil
	}

	// The error gets a copy of b, so that b does not escape to the heap.
	return &store.Error{Code: store.CodePositionLost, Detail: detail, Bounds: new(*b)}
}
