package row

import (
	"encoding/binary"
)

// UIDKeyLen is the length of a [UIDKey].
const UIDKeyLen = 8

// OffsetKeyLen is the length of an [OffsetKey].
const OffsetKeyLen = 16

// UIDKey encodes a partition UID, or any other number, as a big-endian key, so that keys sort in numeric order.
func UIDKey(uid uint64) []byte { return binary.BigEndian.AppendUint64(nil, uid) }

// OffsetKey returns the bbolt key for an offset in the partition with the given UID.
func OffsetKey(uid uint64, offset int64) []byte {
	k := binary.BigEndian.AppendUint64(make([]byte, 0, OffsetKeyLen), uid)
	return binary.BigEndian.AppendUint64(k, uint64(offset))
}

// EventKey returns the bbolt key of an event, such as an append, in a partition's history. offset is the
// partition's end offset just before the event, and number is the event's serial number.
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

// UIDOf decodes the first 8 bytes of a key, which usually hold a partition UID.
func UIDOf(k []byte) uint64 { return binary.BigEndian.Uint64(k) }

// OffsetOf returns the offset in an [OffsetKey] or an [EventKey].
func OffsetOf(k []byte) int64 { return int64(binary.BigEndian.Uint64(k[8:])) }

// NumberOf returns the number of the event in an [EventKey].
func NumberOf(k []byte) uint64 {
	return binary.BigEndian.Uint64(k[16:])
}

// HasUID reports whether k starts with the given partition UID and is long enough to hold an offset.
func HasUID(k []byte, uid uint64) bool { return len(k) >= OffsetKeyLen && UIDOf(k) == uid }
