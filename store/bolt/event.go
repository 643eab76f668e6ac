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
func (e *event) span() records.Span { return records.Span{From: e.offset, To: e.next()} }

func (e *event) attempt() sequence.Attempt {
	return sequence.Attempt{
		Epoch: e.producer.Epoch, BaseSeq: e.producer.BaseSeq, Count: e.count, Digest: e.digest,
		Named: e.named, Claimed: e.producer.Epoch,
	}
}

// stored returns what the rows of its batch have to match.
func (e *event) stored() records.Batch {
	return records.Batch{Span: e.span(), Length: e.length, CRC: e.crc}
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
func (e *event) decode(b *row.Reader) {
	e.kind = eventKind(b.Byte())
	e.at = b.Number(sequence.Max)
	switch e.kind {
	case eventExpiry:
		e.pid = b.Number(sequence.Max)
	case eventLimit:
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

// decodeEvent reads a row of the history.
func decodeEvent(k, v []byte) (e event, err error) {
	body, err := row.Unseal(k, v)
	if err != nil || len(k) != row.OffsetKeyLen+8 {
		return event{}, errEvent
	}
	b := row.Reader{Rest: body}
	e.decode(&b)
	e.offset, e.number = row.OffsetOf(k), row.NumberOf(k)
	if b.Failed || len(b.Rest) > 0 {
		return event{}, errEvent
	}
	return e, nil
}

// record is a single change: an event or a snapshot of a partition, a row that is put or deleted, or an
// idempotency key. The journal contains nothing else.
type record struct {
	step step
	p    *partition // of an event and a snapshot
	event
	reason     store.SnapshotReason
	bucket     row.Bucket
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
		return row.AppendText(b, []byte(r.reason))
	case stepKey:
		return row.AppendText(append(b, r.key...), r.value)
	default:
		b = row.AppendText(append(b, byte(r.bucket)), r.key)
		if r.step == stepPut {
			b = row.AppendText(b, r.value)
		}
		return b
	}
}

// decode reads a record from the front of b.
func (r *record) decode(s *Store, b *row.Reader) error {
	r.step = step(b.Byte())
	switch r.step {
	case stepEvent, stepSnapshot:
		r.p = s.partitions[uint64(b.Number(1<<63-1))]
		if r.step == stepSnapshot {
			r.at, r.reason = b.Number(sequence.Max), store.SnapshotReason(b.Text())
			break
		}
		r.offset, r.number = b.Number(sequence.Max), uint64(b.Number(1<<63-1))
		r.event.decode(b)
		if r.kind == eventBatch {
			r.batch = b.Bytes(int(r.length))
		}
	case stepKey:
		r.key = b.Bytes(len(keyindex.Hash{}))
		r.value = b.Text()
	case stepPut, stepDelete:
		r.bucket = row.Bucket(b.Byte())
		r.key = b.Text()
		if r.step == stepPut {
			r.value = b.Text()
		}
	default:
		b.Fail()
	}
	if b.Failed {
		return errEvent
	}
	return nil
}
