package bolt

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/keyindex"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/sequence"
)

// A partitionEvent is one change in a partition's history: a batch was appended, a producer expired, or
// producer tombstones were dropped. Each partition numbers its events consecutively. Replaying them in order
// rebuilds the partition's producer state.
type partitionEvent struct {
	kind   eventKind
	number uint64
	offset int64 // the partition's end offset before the event; for a batch, its base offset
	at     int64 // timestamp in Unix ms

	// The following fields are set only for an appended batch (eventBatch).
	count    int32
	named    bool // whether the batch's producer has a name, like a Kafka transactional ID
	crc      uint32
	length   int64              // size of the encoded batch in bytes
	producer *store.ProducerSeq // nil if the batch was sent without a producer ID
	digest   sequence.Digest
	batch    []byte // the encoded batch; nil in events read from bbolt, which stores batches separately

	pid        int64 // for eventExpiry, the ID of the expired producer
	tombstones int64 // for eventTombstoneLimit, the maximum number of tombstones to keep
}

type eventKind byte

const (
	eventBatch          eventKind = 1
	eventExpiry         eventKind = 2
	eventTombstoneLimit eventKind = 3 // producer tombstones in excess of a limit were dropped
)

// These flags in an encoded append event say whether the batch has a producer ID, and whether that producer has
// a name (like a Kafka transactional ID).
const (
	flagProducer = 1 << iota
	flagNamed
)

var errCorruptEvent = errors.New("damaged event")

func (e *partitionEvent) lastOffset() int64 { return e.offset + int64(e.count) - 1 }

// nextOffset returns the partition's end offset after the event.
func (e *partitionEvent) nextOffset() int64 { return e.offset + int64(e.count) }

// offsetRange returns the half-open range of offsets that the event's batch occupies.
func (e *partitionEvent) offsetRange() records.Span {
	return records.Span{From: e.offset, To: e.nextOffset()}
}

func (e *partitionEvent) toSequenceAttempt() sequence.Attempt {
	return sequence.Attempt{
		Epoch: e.producer.Epoch, BaseSeq: e.producer.BaseSeq, Count: e.count, Digest: e.digest,
		Named: e.named, Claimed: e.producer.Epoch,
	}
}

// batchMetadata returns the offsets, length and CRC against which the stored batch is validated.
func (e *partitionEvent) batchMetadata() records.Batch {
	return records.Batch{Span: e.offsetRange(), Length: e.length, CRC: e.crc}
}

func (e *partitionEvent) batchHeader() store.BatchHeader {
	return store.BatchHeader{
		BaseOffset: e.offset, LastOffset: e.lastOffset(), Bytes: e.length,
		Producer: e.producer, AppendedAt: timeFromMillis(e.at), CRC: e.crc, Digest: e.digest,
	}
}

// appendEncoded appends the event's binary encoding to b, as described in FORMAT.md. It omits the offset and
// the event number, which are part of the row's key.
func (e *partitionEvent) appendEncoded(b []byte) []byte {
	b = append(b, byte(e.kind))
	b = binary.AppendUvarint(b, uint64(e.at))
	if e.kind == eventExpiry {
		return binary.AppendUvarint(b, uint64(e.pid))
	}
	if e.kind == eventTombstoneLimit {
		return binary.AppendUvarint(b, uint64(e.tombstones))
	}
	flags := byte(0)
	if e.producer != nil {
		flags |= flagProducer
	}
	if e.named {
		flags |= flagNamed
	}
	b = append(b, flags)
	b = binary.AppendUvarint(b, uint64(e.count))
	b = binary.AppendUvarint(b, uint64(e.length))
	b = binary.BigEndian.AppendUint32(b, e.crc)
	if e.producer != nil {
		b = binary.AppendUvarint(b, uint64(e.producer.ID))
		b = binary.AppendUvarint(b, uint64(e.producer.Epoch))
		b = binary.AppendUvarint(b, uint64(e.producer.BaseSeq))
		b = append(b, e.digest[:]...)
	}
	return b
}

// decode reads an event from the front of b.
func (e *partitionEvent) decode(b *row.Reader) {
	e.kind = eventKind(b.Byte())
	e.at = b.Number(sequence.Max)
	switch e.kind {
	case eventExpiry:
		e.pid = b.Number(sequence.Max)
	case eventTombstoneLimit:
		e.tombstones = b.Number(math.MaxInt32)
	case eventBatch:
		flags := b.Byte()
		e.count = int32(b.Number(math.MaxInt32))
		e.length = b.Number(math.MaxInt32)
		e.crc = b.Uint32()
		e.named = flags&flagNamed != 0
		if flags&flagProducer != 0 {
			e.producer = &store.ProducerSeq{ID: b.Number(sequence.Max), Epoch: b.Number(sequence.Max), BaseSeq: b.Number(sequence.Max)}
			copy(e.digest[:], b.Bytes(len(e.digest)))
		}
		if e.count == 0 || flags > flagProducer|flagNamed {
			b.Fail()
		}
	default:
		b.Fail()
	}
}

// decodeEvent verifies and decodes an event from a row of the history bucket.
func decodeEvent(k, v []byte) (e partitionEvent, err error) {
	body, err := row.Unseal(k, v)
	if err != nil || len(k) != row.OffsetKeyLen+8 {
		return partitionEvent{}, errCorruptEvent
	}
	b := row.Reader{Rest: body}
	e.decode(&b)
	e.offset, e.number = row.OffsetOf(k), row.NumberOf(k)
	if b.Failed || len(b.Rest) > 0 {
		return partitionEvent{}, errCorruptEvent
	}
	return e, nil
}

// A journalEntry is a single change in the write-ahead log: a partition event, a request for a producer
// snapshot, a row to put or delete, or a new idempotency key.
type journalEntry struct {
	entryKind entryKind
	p         *partition // set only for entryEvent and entrySnapshot
	partitionEvent
	reason     store.SnapshotReason
	bucket     row.Bucket
	key, value []byte // value is nil for a row that is deleted
}

type entryKind byte

const (
	entryEvent    entryKind = 1
	entrySnapshot entryKind = 2
	entryPut      entryKind = 3
	entryDelete   entryKind = 4
	entryKey      entryKind = 5 // a new idempotency key: its hash and its index entry
)

// appendEncoded appends the entry to b in the format of the write-ahead log.
func (e *journalEntry) appendEncoded(b []byte) []byte {
	b = append(b, byte(e.entryKind))
	switch e.entryKind {
	case entryEvent:
		b = binary.AppendUvarint(b, e.p.uid)
		b = binary.AppendUvarint(b, uint64(e.offset))
		b = binary.AppendUvarint(b, e.number)
		b = e.partitionEvent.appendEncoded(b)
		return append(b, e.batch...)
	case entrySnapshot:
		b = binary.AppendUvarint(b, e.p.uid)
		b = binary.AppendUvarint(b, uint64(e.at))
		return row.AppendText(b, []byte(e.reason))
	case entryKey:
		return row.AppendText(append(b, e.key...), e.value)
	default:
		b = row.AppendText(append(b, byte(e.bucket)), e.key)
		if e.entryKind == entryPut {
			b = row.AppendText(b, e.value)
		}
		return b
	}
}

// decode reads a write-ahead log entry from the front of b.
func (e *journalEntry) decode(s *Store, b *row.Reader) error {
	e.entryKind = entryKind(b.Byte())
	switch e.entryKind {
	case entryEvent, entrySnapshot:
		e.p = s.partitions[uint64(b.Number(1<<63-1))]
		if e.entryKind == entrySnapshot {
			e.at, e.reason = b.Number(sequence.Max), store.SnapshotReason(b.Text())
			break
		}
		e.offset, e.number = b.Number(sequence.Max), uint64(b.Number(1<<63-1))
		e.partitionEvent.decode(b)
		if e.kind == eventBatch {
			e.batch = b.Bytes(int(e.length))
		}
	case entryKey:
		e.key = b.Bytes(len(keyindex.Hash{}))
		e.value = b.Text()
	case entryPut, entryDelete:
		e.bucket = row.Bucket(b.Byte())
		e.key = b.Text()
		if e.entryKind == entryPut {
			e.value = b.Text()
		}
	default:
		b.Fail()
	}
	if b.Failed {
		return errCorruptEvent
	}
	return nil
}
