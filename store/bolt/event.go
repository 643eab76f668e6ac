package bolt

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/sequence"
)

// event is a change of a partition: a batch was appended, a producer expired, or tombstones were
// dropped. The events of a partition are numbered. Replayed in order, they give the state of its
// producers.
type event struct {
	kind   eventKind
	number uint64
	offset int64 // the end of the partition before the event
	at     int64 // arrival (ms)

	// For a batch:
	count    int32
	named    bool // whether the producer has a name
	crc      uint32
	length   int64              // of the encoded batch
	producer *store.ProducerSeq // nil for a plain append
	digest   sequence.Digest
	batch    []byte // nil in the history, because the file has batches in a bucket of their own

	pid        int64 // of a producer that expired
	tombstones int64 // how many are kept if some were dropped
}

type eventKind byte

const (
	eventBatch  eventKind = 1
	eventExpiry eventKind = 2
	eventLimit  eventKind = 3 // tombstones were dropped
)

// Flags of a batch.
const (
	flagProducer = 1 << iota
	flagNamed
)

var errEvent = errors.New("damaged event")

func (e *event) lastOffset() int64 { return e.offset + int64(e.count) - 1 }

// next is the end of the partition after the event.
func (e *event) next() int64 { return e.offset + int64(e.count) }

// span returns the offsets of its records.
func (e *event) span() span { return span{e.offset, e.next()} }

func (e *event) attempt() sequence.Attempt {
	return sequence.Attempt{
		Epoch: e.producer.Epoch, BaseSeq: e.producer.BaseSeq, Count: e.count, Digest: e.digest,
		Named: e.named, Claimed: e.producer.Epoch,
	}
}

// describes reports whether e can belong to an encoded batch.
func (e *event) describes(b []byte) bool {
	return int64(len(b)) == e.length && len(b) >= batch.HeaderLen && batch.CRC(b) == e.crc
}

func (e *event) header() store.BatchHeader {
	return store.BatchHeader{
		BaseOffset: e.offset, LastOffset: e.lastOffset(), Bytes: e.length,
		Producer: e.producer, AppendedAt: millis(e.at), CRC: e.crc, Digest: e.digest,
	}
}

// append encodes the event without its offset and number, which are in the key. FORMAT.md has the
// fields.
func (e *event) append(b []byte) []byte {
	b = append(b, byte(e.kind))
	b = binary.AppendUvarint(b, uint64(e.at))
	if e.kind == eventExpiry {
		return binary.AppendUvarint(b, uint64(e.pid))
	}
	if e.kind == eventLimit {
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
func (e *event) decode(b *reader) {
	e.kind = eventKind(b.byte())
	e.at = b.number(sequence.Max)
	switch e.kind {
	case eventExpiry:
		e.pid = b.number(sequence.Max)
	case eventLimit:
		e.tombstones = b.number(math.MaxInt32)
	case eventBatch:
		flags := b.byte()
		e.count = int32(b.number(math.MaxInt32))
		e.length = b.number(math.MaxInt32)
		e.crc = b.uint32()
		e.named = flags&flagNamed != 0
		if flags&flagProducer != 0 {
			e.producer = &store.ProducerSeq{ID: b.number(sequence.Max), Epoch: b.number(sequence.Max), BaseSeq: b.number(sequence.Max)}
			copy(e.digest[:], b.bytes(len(e.digest)))
		}
		if e.count == 0 || flags > flagProducer|flagNamed {
			b.fail()
		}
	default:
		b.fail()
	}
}

// decodeEvent reads a row of the history.
func decodeEvent(k, v []byte) (e event, err error) {
	body, err := unseal(k, v)
	if err != nil || len(k) != offsetKeyLen+8 {
		return event{}, errEvent
	}
	b := reader{rest: body}
	e.decode(&b)
	e.offset, e.number = offsetOf(k), numberOf(k)
	if b.failed || len(b.rest) > 0 {
		return event{}, errEvent
	}
	return e, nil
}

// reader reads fields from the front of rest. After a failure it returns zeros.
type reader struct {
	rest   []byte
	failed bool
}

func (r *reader) fail() { r.failed, r.rest = true, nil }

func (r *reader) bytes(n int) []byte {
	if n < 0 || n > len(r.rest) {
		r.fail()
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

func (r *reader) byte() byte {
	if b := r.bytes(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uint32() uint32 {
	if b := r.bytes(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

// number reads a varint of at most limit.
func (r *reader) number(limit uint64) int64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 || v > limit {
		r.fail()
		return 0
	}
	r.rest = r.rest[n:]
	return int64(v)
}

// text reads bytes that have their length in front.
func (r *reader) text() []byte { return r.bytes(int(r.number(math.MaxInt32))) }

func appendText(b, text []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// record is a single change: an event or a snapshot of a partition, a row that is put or deleted, or an
// idempotency key. The journal contains nothing else.
type record struct {
	step step
	p    *partition // of an event and a snapshot
	event
	reason     store.SnapshotReason
	bucket     bucket
	key, value []byte // value is nil for a row that is deleted
}

type step byte

const (
	stepEvent    step = 1
	stepSnapshot step = 2
	stepPut      step = 3
	stepDelete   step = 4
	stepKey      step = 5 // the hash and entry of an idempotency key
)

// append encodes a record for the journal.
func (r *record) append(b []byte) []byte {
	b = append(b, byte(r.step))
	switch r.step {
	case stepEvent:
		b = binary.AppendUvarint(b, r.p.uid)
		b = binary.AppendUvarint(b, uint64(r.offset))
		b = binary.AppendUvarint(b, r.number)
		b = r.event.append(b)
		return append(b, r.batch...)
	case stepSnapshot:
		b = binary.AppendUvarint(b, r.p.uid)
		b = binary.AppendUvarint(b, uint64(r.at))
		return appendText(b, []byte(r.reason))
	case stepKey:
		return appendText(append(b, r.key...), r.value)
	default:
		b = appendText(append(b, byte(r.bucket)), r.key)
		if r.step == stepPut {
			b = appendText(b, r.value)
		}
		return b
	}
}

// decode reads a record from the front of b.
func (r *record) decode(s *Store, b *reader) error {
	r.step = step(b.byte())
	switch r.step {
	case stepEvent, stepSnapshot:
		r.p = s.partitions[uint64(b.number(1<<63-1))]
		if r.step == stepSnapshot {
			r.at, r.reason = b.number(sequence.Max), store.SnapshotReason(b.text())
			break
		}
		r.offset, r.number = b.number(sequence.Max), uint64(b.number(1<<63-1))
		r.event.decode(b)
		if r.kind == eventBatch {
			r.batch = b.bytes(int(r.length))
		}
	case stepKey:
		r.key = b.bytes(len(keyHash{}))
		r.value = b.text()
	case stepPut, stepDelete:
		r.bucket = bucket(b.byte())
		r.key = b.text()
		if r.step == stepPut {
			r.value = b.text()
		}
	default:
		b.fail()
	}
	if b.failed {
		return errEvent
	}
	return nil
}
