package row

import (
	"encoding/binary"

	"go.etcd.io/bbolt"
)

// OffsetKeyLen is the length of an [OffsetKey].
const OffsetKeyLen = 16

// UIDKey returns the key for the uid of a partition, or for another number. Keys sort like their numbers.
func UIDKey(uid uint64) []byte { return binary.BigEndian.AppendUint64(nil, uid) }

// OffsetKey returns the key for an offset of a partition.
func OffsetKey(uid uint64, offset int64) []byte {
	k := binary.BigEndian.AppendUint64(make([]byte, 0, OffsetKeyLen), uid)
	return binary.BigEndian.AppendUint64(k, uint64(offset))
}

// EventKey returns the key for an event of a partition, which happened when the partition ended at an offset.
func EventKey(uid uint64, offset int64, number uint64) []byte {
	return AppendEventKey(make([]byte, 0, EventKeyLen), uid, offset, number)
}

// EventKeyLen is the length of an [EventKey].
const EventKeyLen = OffsetKeyLen + 8

// AppendEventKey appends an [EventKey] to b.
func AppendEventKey(b []byte, uid uint64, offset int64, number uint64) []byte {
	b = binary.BigEndian.AppendUint64(b, uid)
	b = binary.BigEndian.AppendUint64(b, uint64(offset))
	return binary.BigEndian.AppendUint64(b, number)
}

// UIDOf returns the number that a key begins with.
func UIDOf(k []byte) uint64 { return binary.BigEndian.Uint64(k) }

// OffsetOf returns the offset in an [OffsetKey] or an [EventKey].
func OffsetOf(k []byte) int64 { return int64(binary.BigEndian.Uint64(k[8:])) }

// NumberOf returns the number of the event in an [EventKey].
func NumberOf(k []byte) uint64 {
	return binary.BigEndian.Uint64(k[16:])
}

// HasUID reports whether a key belongs to a partition.
func HasUID(k []byte, uid uint64) bool { return len(k) >= OffsetKeyLen && UIDOf(k) == uid }

// SeekBefore finds the last row whose key is below the given one. It returns nil if there is none.
func SeekBefore(c *bbolt.Cursor, key []byte) (k, v []byte) {
	if k, _ = c.Seek(key); k == nil {
		return c.Last()
	}
	return c.Prev()
}
