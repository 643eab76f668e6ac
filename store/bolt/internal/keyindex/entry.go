package keyindex

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/clock"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/sequence"
)

// Hash identifies a key of a principal in a topic. It includes the topic's id, so the keys of a
// deleted topic are never found again.
type Hash [HashLen]byte

// HashLen is the length of a hash in bytes.
const HashLen = 16

// Scope is what precedes the text of each key of a principal in a topic when it is hashed.
type Scope []byte

// NewScope returns the scope of a principal in a topic.
func NewScope(principal, topicID string) Scope {
	return appendHashScope(make([]byte, 0, scopeCapacity), principal, topicID)
}

// HashOne returns the hash of a single key. Unlike a [Scope], it needs no memory on the heap.
func HashOne(principal, topicID, key string) Hash {
	return appendHashScope(make([]byte, 0, scopeCapacity), principal, topicID).Hash(key)
}

// scopeCapacity is enough for most scopes, with a key behind them.
const scopeCapacity = 128

func appendHashScope(b []byte, principal, topicID string) Scope {
	b = strconv.AppendInt(b, int64(len(principal)), 10)
	b = append(append(append(b, ':'), principal...), topicID...)
	return append(b, ':')
}

// Hash returns the hash of a key. It writes behind the end of the scope, so it is not for concurrent use.
func (sc Scope) Hash(key string) Hash {
	sum := sha256.Sum256(append(sc, key...))
	return Hash(sum[:HashLen])
}

// Entry describes what was stored with a key in a topic: the appends of a unit, or a single record.
type Entry struct {
	At, TTL int64           // when it was stored, and how long it is remembered (ms)
	Digest  sequence.Digest // of the whole unit
	Ranges  []Range         // of the appends, in order

	// OfRecord means that the key is that of one record of a batch. Then there is no digest.
	OfRecord bool
	// Following has the hashes of the keys of the next records, one after the other. They share the entry in the
	// journal and among the recent keys, which halves what is written for each.
	Following []byte
}

// Range is consecutive records of a partition.
type Range struct {
	UID    uint64 // of the partition
	Offset int64
	Count  int32
}

// KeysPerEntry is how many keys of records share an entry at most, so that it fits into a row.
const KeysPerEntry = maxKeyRowLen/HashLen - 4

// perRecordMarker stands in the entry of a record's key where other entries have their lifetime, which is never 0.
const perRecordMarker = 0

// Append encodes the entry. FORMAT.md has the fields.
func (e *Entry) Append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(e.At))
	if e.OfRecord {
		b = binary.AppendUvarint(append(b, perRecordMarker), uint64(e.TTL))
		b = binary.AppendUvarint(b, e.Ranges[0].UID)
		b = binary.AppendUvarint(b, uint64(e.Ranges[0].Offset))
		return append(b, e.Following...)
	}
	b = binary.AppendUvarint(b, uint64(e.TTL))
	b = append(b, e.Digest[:]...)
	b = binary.AppendUvarint(b, uint64(len(e.Ranges)))
	for _, r := range e.Ranges {
		b = binary.AppendUvarint(b, r.UID)
		b = binary.AppendUvarint(b, uint64(r.Offset))
		b = binary.AppendUvarint(b, uint64(r.Count))
	}
	return b
}

// decodeTimes reads the beginning of an entry, which is all that its expiry depends on.
func (e *Entry) decodeTimes(b *row.Reader) {
	e.At, e.TTL = b.Number(sequence.Max), b.Number(sequence.Max)
	if e.OfRecord = e.TTL == perRecordMarker; e.OfRecord {
		e.TTL = b.Number(sequence.Max)
	}
}

// Decode reads an entry, which then refers to v. It reuses the memory of the ranges.
func (e *Entry) Decode(v []byte) error {
	const maxUID = 1<<63 - 1
	b := row.Reader{Rest: v}
	*e = Entry{Ranges: e.Ranges[:0]}
	if e.decodeTimes(&b); e.OfRecord {
		e.Ranges = append(e.Ranges, Range{uint64(b.Number(maxUID)), b.Number(sequence.Max), 1})
		e.Following = b.Bytes(len(b.Rest) / HashLen * HashLen)
	} else {
		copy(e.Digest[:], b.Bytes(len(e.Digest)))
		for n := b.Number(store.MaxAppends); n > 0; n-- {
			e.Ranges = append(e.Ranges, Range{uint64(b.Number(maxUID)), b.Number(sequence.Max), int32(b.Number(store.MaxBatchRecords))})
		}
	}
	if b.Failed || len(b.Rest) > 0 || len(e.Ranges) == 0 {
		return row.ErrDamaged
	}
	return nil
}

// Alive reports whether an encoded entry is still remembered at a time. nil is not.
func Alive(entry []byte, c *clock.Clock, now int64) bool {
	if entry == nil {
		return false
	}
	var e Entry
	e.decodeTimes(&row.Reader{Rest: entry})
	return !e.isExpired(c, now)
}

// isExpired reports whether the key is forgotten at a time.
func (e *Entry) isExpired(c *clock.Clock, now int64) bool {
	return now-e.At >= e.TTL && c.Age(e.At, now) >= e.TTL // the first is cheaper, and never less than the age
}

// appendKey encodes a key for a row.
func appendKey(b []byte, h Hash, entry []byte) []byte {
	return row.AppendText(append(b, h[:]...), entry)
}

// forEachKeyInRow visits the keys of a row. The entries refer to it.
func forEachKeyInRow(keys []byte, visit func(h Hash, entry []byte)) error {
	for b := (row.Reader{Rest: keys}); len(b.Rest) > 0; {
		h, entry := b.Bytes(HashLen), b.Text()
		if b.Failed {
			return row.ErrDamaged
		}
		visit(Hash(h), entry)
	}
	return nil
}
