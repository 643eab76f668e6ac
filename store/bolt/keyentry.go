package bolt

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/clock"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/sequence"
)

// keyHash identifies a key of a principal in a topic. It includes the topic's id, so the keys of a
// deleted topic are never found again.
type keyHash [hashLen]byte

const hashLen = 16

// keyScope is what precedes the text of each key of a principal in a topic when it is hashed.
type keyScope []byte

func newKeyScope(principal, topicID string) keyScope {
	b := strconv.AppendInt(make([]byte, 0, 128), int64(len(principal)), 10)
	b = append(append(append(b, ':'), principal...), topicID...)
	return append(b, ':')
}

// hash returns the hash of a key. It writes behind the end of the scope, so it is not for concurrent use.
func (sc keyScope) hash(key string) keyHash {
	sum := sha256.Sum256(append(sc, key...))
	return keyHash(sum[:hashLen])
}

// keyEntry describes what was stored with a key in a topic: the appends of a unit, or a single record.
type keyEntry struct {
	at, ttl int64           // when it was stored, and how long it is remembered (ms)
	digest  sequence.Digest // of the whole unit
	ranges  []keyRange      // of the appends, in order

	// ofRecord means that the key is that of one record of a batch. Then there is no digest.
	ofRecord bool
	// following has the hashes of the keys of the next records, one after the other. They share the entry in the
	// journal and among the recent keys, which halves what is written for each.
	following []byte
}

// keyRange is consecutive records of a partition.
type keyRange struct {
	uid    uint64 // of the partition
	offset int64
	count  int32
}

// recordMark stands in the entry of a record's key where other entries have their lifetime, which is never 0.
const recordMark = 0

// append encodes the entry. FORMAT.md has the fields.
func (e *keyEntry) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(e.at))
	if e.ofRecord {
		b = binary.AppendUvarint(append(b, recordMark), uint64(e.ttl))
		b = binary.AppendUvarint(b, e.ranges[0].uid)
		b = binary.AppendUvarint(b, uint64(e.ranges[0].offset))
		return append(b, e.following...)
	}
	b = binary.AppendUvarint(b, uint64(e.ttl))
	b = append(b, e.digest[:]...)
	b = binary.AppendUvarint(b, uint64(len(e.ranges)))
	for _, r := range e.ranges {
		b = binary.AppendUvarint(b, r.uid)
		b = binary.AppendUvarint(b, uint64(r.offset))
		b = binary.AppendUvarint(b, uint64(r.count))
	}
	return b
}

// decodeTimes reads the beginning of an entry, which is all that its expiry depends on.
func (e *keyEntry) decodeTimes(b *row.Reader) {
	e.at, e.ttl = b.Number(sequence.Max), b.Number(sequence.Max)
	if e.ofRecord = e.ttl == recordMark; e.ofRecord {
		e.ttl = b.Number(sequence.Max)
	}
}

// decode reads an entry, which then refers to v. It reuses the memory of the ranges.
func (e *keyEntry) decode(v []byte) error {
	const mostUID = 1<<63 - 1
	b := row.Reader{Rest: v}
	*e = keyEntry{ranges: e.ranges[:0]}
	if e.decodeTimes(&b); e.ofRecord {
		e.ranges = append(e.ranges, keyRange{uint64(b.Number(mostUID)), b.Number(sequence.Max), 1})
		e.following = b.Bytes(len(b.Rest) / hashLen * hashLen)
	} else {
		copy(e.digest[:], b.Bytes(len(e.digest)))
		for n := b.Number(store.MaxAppends); n > 0; n-- {
			e.ranges = append(e.ranges, keyRange{uint64(b.Number(mostUID)), b.Number(sequence.Max), int32(b.Number(store.MaxBatchRecords))})
		}
	}
	if b.Failed || len(b.Rest) > 0 || len(e.ranges) == 0 {
		return row.ErrDamaged
	}
	return nil
}

// ack returns the answer to a retry of the n-th append of the entry.
func (e *keyEntry) ack(n int, c *clock.Clock) store.Ack {
	r := &e.ranges[n]
	return store.Ack{
		BaseOffset: r.offset, LastOffset: r.offset + int64(r.count) - 1, NextSeq: -1,
		AppendedAt: millis(e.at), Duplicate: true, KeyExpiresAt: millis(c.After(e.at, e.ttl)),
	}
}

// alive reports whether an encoded entry is still remembered at a time. nil is not.
func alive(entry []byte, c *clock.Clock, now int64) bool {
	if entry == nil {
		return false
	}
	var e keyEntry
	e.decodeTimes(&row.Reader{Rest: entry})
	return !e.expired(c, now)
}

// expired reports whether the key is forgotten at a time.
func (e *keyEntry) expired(c *clock.Clock, now int64) bool {
	return now-e.at >= e.ttl && c.Age(e.at, now) >= e.ttl // the first is cheaper, and never less than the age
}

// appendKey encodes a key for a row.
func appendKey(b []byte, h keyHash, entry []byte) []byte {
	return row.AppendText(append(b, h[:]...), entry)
}

// eachKey visits the keys of a row. The entries refer to it.
func eachKey(keys []byte, visit func(h keyHash, entry []byte)) error {
	for b := (row.Reader{Rest: keys}); len(b.Rest) > 0; {
		h, entry := b.Bytes(hashLen), b.Text()
		if b.Failed {
			return row.ErrDamaged
		}
		visit(keyHash(h), entry)
	}
	return nil
}
