package main

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"math"
)

// The formats of a cursor that decodeCursorOffsets knows. server/internal/codec defines them.
const (
	cursorVersionUntimed = 1
	cursorVersionTimed   = 2
)

// decodeCursorOffsets returns the next offset of each partition from the cursor of a topic-wide read. It returns nil if
// it does not know the cursor's format, so callers must work without the offsets.
//
// Only the cursor shows how far a read has got in a partition that returns no records, because it has no new ones or
// because a search matches none of them.
func decodeCursorOffsets(cursor string) []int64 {
	const headerLen, checksumLen = 1 + 8 + 4, 4 // the header has the version, and the topic's identity and history
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || len(b) < headerLen+checksumLen {
		return nil
	}

	b, checksum := b[:len(b)-checksumLen], binary.BigEndian.Uint32(b[len(b)-checksumLen:])
	if checksum != crc32.ChecksumIEEE(b) {
		return nil
	}

	var numbers []int64
	for rest := b[headerLen:]; len(rest) > 0; {
		number, size := binary.Uvarint(rest)
		if size <= 0 || number > math.MaxInt64 {
			return nil
		}
		numbers, rest = append(numbers, int64(number)), rest[size:]
	}

	// The offsets follow the partition to read next and, in a timed cursor, an arrival time.
	switch version := b[0]; {
	case version == cursorVersionUntimed && len(numbers) > 1:
		return numbers[1:]
	case version == cursorVersionTimed && len(numbers) > 2:
		return numbers[2:]
	}
	return nil
}
