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

// Hash identifies an idempotency key that one principal used in one topic. The topic ID is part of the hash, so
// a recreated topic does not inherit the keys of a deleted one.
type Hash [HashLen]byte

// HashLen is the length of a hash in bytes.
const HashLen = 16

// Scope is the prefix, made of a principal and a topic ID, that is put before an idempotency key when the key
// is hashed.
type Scope []byte

// NewScope returns the prefix for hashing a principal's idempotency keys in a topic.
func NewScope(principal, topicID string) Scope {
	return appendPrincipalAndTopic(make([]byte, 0, scopeCapacity), principal, topicID)
}

// HashOne returns the hash of a single idempotency key. It avoids the heap allocation of [NewScope].
func HashOne(principal, topicID, key string) Hash {
	return appendPrincipalAndTopic(make([]byte, 0, scopeCapacity), principal, topicID).Hash(key)
}

// scopeCapacity is a buffer size in bytes that fits a typical principal, topic ID and idempotency key.
const scopeCapacity = 128

func appendPrincipalAndTopic(b []byte, principal, topicID string) Scope {
	b = strconv.AppendInt(b, int64(len(principal)), 10)
	b = append(append(append(b, ':'), principal...), topicID...)
	return append(b, ':')
}

// Hash returns the hash of an idempotency key. It uses the Scope's spare capacity as scratch space, so it is
// not safe for concurrent use.
func (sc Scope) Hash(key string) Hash {
	sum := sha256.Sum256(append(sc, key...))
	return Hash(sum[:HashLen])
}

// Entry is the index's value for an idempotency key. It describes what was stored in the topic under that key:
// either the appends of one atomic write, or a single record.
type Entry struct {
	At     int64           // when the records were appended (Unix ms); a renewal does not change it
	TTL    int64           // how long after At the key is remembered (ms); a renewal raises it
	Digest sequence.Digest // payload digest of the whole atomic write
	Ranges []Range         // where each append was stored, in request order

	// OfRecord is true if the idempotency key identifies a single record instead of a whole request. Such an
	// entry has no digest.
	OfRecord bool
	// Following lets consecutive records, each with its own idempotency key, share one entry. It holds the
	// concatenated key hashes of the second and later records. Sharing halves the bytes per key in the
	// write-ahead log; a memtable flush gives each key its own entry.
	Following []byte
}

// Range identifies consecutive records in a partition.
type Range struct {
	UID    uint64 // the partition's unique ID
	Offset int64
	Count  int32
}

// KeysPerEntry is the maximum number of per-record idempotency keys that may share one entry, chosen so that
// the entry fits in one bbolt row.
const KeysPerEntry = maxKeyRowLen/HashLen - 4

// perRecordMarker identifies the encoded entry of a per-record idempotency key. It is written where other
// entries have their TTL, which is never 0.
const perRecordMarker = 0

// Append appends the encoded entry to b. store/bolt/FORMAT.md describes the encoding.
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

// decodeTimestampAndTTL decodes only the leading fields of an entry (At, TTL and OfRecord), which are enough to decide
// whether it has expired.
func (e *Entry) decodeTimestampAndTTL(b *row.Reader) {
	e.At, e.TTL = b.Number(sequence.Max), b.Number(sequence.Max)
	e.OfRecord = e.TTL == perRecordMarker
	if e.OfRecord {
		e.TTL = b.Number(sequence.Max)
	}
}

// Decode decodes v into e, reusing the memory of e.Ranges. Afterwards e.Following aliases v.
func (e *Entry) Decode(v []byte) error {
	const maxUID = 1<<63 - 1
	b := row.Reader{Rest: v}
	*e = Entry{Ranges: e.Ranges[:0]}

	e.decodeTimestampAndTTL(&b)
	if e.OfRecord {
		e.Ranges = append(e.Ranges, Range{uint64(b.Number(maxUID)), b.Number(sequence.Max), 1})
		e.Following = b.Bytes(len(b.Rest) / HashLen * HashLen)
	} else {
		copy(e.Digest[:], b.Bytes(len(e.Digest)))
		for n := b.Number(store.MaxAppends); n > 0; n-- {
			e.Ranges = append(e.Ranges, Range{
				UID:    uint64(b.Number(maxUID)),
				Offset: b.Number(sequence.Max),
				Count:  int32(b.Number(store.MaxBatchRecords)),
			})
		}
	}

	if b.Failed || len(b.Rest) > 0 || len(e.Ranges) == 0 {
		return row.ErrDamaged
	}
	return nil
}

// Alive reports whether an encoded entry is still within its TTL at the time now. It returns false for a nil
// entry.
func Alive(entry []byte, c *clock.Clock, now int64) bool {
	if entry == nil {
		return false
	}
	var e Entry
	e.decodeTimestampAndTTL(&row.Reader{Rest: entry})
	return !e.isExpired(c, now)
}

// isExpired reports whether the entry's TTL has elapsed at the time now, not counting wall clock jumps.
func (e *Entry) isExpired(c *clock.Clock, now int64) bool {
	// Try a plain subtraction first, because it is cheap and rules out most keys. Age then confirms the expiry
	// with wall clock jumps deducted.
	return now-e.At >= e.TTL && c.Age(e.At, now) >= e.TTL
}

// Renew makes the key last for lifetime from now on, if its renewal is due. It reports whether it has changed e.
func (e *Entry) Renew(c *clock.Clock, now, lifetime int64) bool {
	age := c.Age(e.At, now)
	if !store.IsKeyDueForRenewal(e.TTL-age, lifetime) {
		return false
	}
	e.TTL = min(age+lifetime, sequence.Max)
	return true
}

// Supersedes reports whether entry is a newer entry of its key than other, which may be nil. It is either from a later
// append, or a later renewal.
func Supersedes(entry, other []byte) bool {
	if other == nil {
		return true
	}

	var a, b Entry
	a.decodeTimestampAndTTL(&row.Reader{Rest: entry})
	b.decodeTimestampAndTTL(&row.Reader{Rest: other})
	return a.At > b.At || a.At == b.At && a.TTL > b.TTL
}

// appendKeyToRow appends a key's hash and its length-prefixed entry to the row value b.
func appendKeyToRow(b []byte, h Hash, entry []byte) []byte {
	return row.AppendText(append(b, h[:]...), entry)
}

// forEachKeyInRow calls visit for each hash and entry in a row value. The entries alias the row's bytes.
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
