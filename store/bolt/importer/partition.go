package importer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/sequence"
)

// partitionConverter converts one partition. The legacy file keeps batch headers and producer expiries
// separately, and the new format merges them into one event log, the partition's history. The converter also
// replays that log to rebuild the producer snapshots, because legacy snapshots lack state that the current
// engine needs.
type partitionConverter struct {
	*legacyFileConverter
	uid           int64
	segments      []segment
	activeSegment int // index of the segment that the replay has reached

	producers        *producerTable
	nextOffset       int64                 // base offset of the next batch to convert
	nextEventNumber  int64                 // number of the next event (an append or a producer expiry) to write
	nextExpiryNumber int64                 // number that the next producer expiry entry in the legacy file must have
	pendingSnapshots []oldProducerSnapshot // snapshots still to be written, in offset order
}

type segment struct {
	base int64
	segmentRow
}

func (p *partitionConverter) convert(staged []stagedBatchRow) error {
	var row partitionRow
	if !decodeJSONRow(encodeKey(p.uid), p.old.get("partitions", encodeKey(p.uid)), &row) {
		return errors.New("its row")
	}
	p.out.putJSON("partitions", encodeKey(p.uid), row)

	for k, v := range p.old.rows("segments", encodeKey(p.uid), encodeKey(p.uid)) {
		var old segmentRow
		base := int64At(k, 8)
		if !decodeJSONRow(k, v, &old) {
			return fmt.Errorf("the row of segment %d", base)
		}
		p.segments = append(p.segments, segment{base, segmentRow{CreatedAt: old.CreatedAt, Next: base}})
	}
	if len(p.segments) == 0 {
		return errors.New("it has no segment")
	}

	p.loadInitialSnapshot()
	if err := p.convertBatchesAndExpiries(staged); err != nil {
		return err
	}

	for range p.old.rows("batches", encodeKey(p.uid), encodeKey(p.uid, p.nextOffset)) {
		return fmt.Errorf("the header of the batch at offset %d is missing", p.nextOffset)
	}
	if last := p.segments[len(p.segments)-1].base; p.nextOffset < last {
		return fmt.Errorf("its batches end at offset %d, before the segment %d", p.nextOffset, last)
	}

	for i, seg := range p.segments {
		if i >= p.activeSegment {
			seg.Events = p.nextEventNumber
		}
		p.out.putJSON("segments", encodeKey(p.uid, seg.base), seg.segmentRow)
	}
	return nil
}

// loadInitialSnapshot chooses where the conversion of the partition starts: at the newest intact producer
// snapshot that is not after the start of the first segment, or else at offset 0. It also fills
// p.pendingSnapshots with the snapshots to write to the new file.
func (p *partitionConverter) loadInitialSnapshot() {
	first := p.segments[0].base
	listed := p.old.listSnapshots(p.uid, snapshotKindListed)

	p.producers = &producerTable{}
	for _, sn := range slices.Backward(append(p.old.listSnapshots(p.uid, snapshotKindBase), listed...)) {
		if sn.offset <= first && sn.offset > p.nextOffset {
			if found := p.old.loadSnapshot(&sn); found != nil {
				// Number the partition's event log from 1 instead of 0. That tells the engine that the log is
				// incomplete, because the events before this snapshot are not converted.
				p.nextEventNumber = 1

				p.producers = found
				p.nextOffset = sn.offset
				p.nextExpiryNumber = sn.Marks
				sn.Reason = ""
				p.pendingSnapshots = []oldProducerSnapshot{sn}
			}
		}
	}

	for _, sn := range listed {
		if sn.offset == p.nextOffset && sn.Marks >= p.nextExpiryNumber {
			// A partition can have only one snapshot per offset, so this user-visible snapshot replaces any
			// that is already queued for the starting offset.
			p.pendingSnapshots = nil
		} else if sn.offset <= p.nextOffset || sn.offset < first {
			continue
		}
		p.pendingSnapshots = append(p.pendingSnapshots, sn)
	}

	p.latestTime = max(p.latestTime, p.producers.floor.At)
	p.producers.states.Scan(func(_ int64, st *sequence.State) bool {
		expired, _ := st.Expired()
		p.latestTime = max(p.latestTime, expired, st.LastTimestamp())
		return true
	})
}

// convertBatchesAndExpiries converts the partition's batches and producer expiry entries in their original order.
func (p *partitionConverter) convertBatchesAndExpiries(staged []stagedBatchRow) error {
	firstKey := encodeKey(p.uid, p.nextOffset, p.nextExpiryNumber)
	nextExpiry, stop := iter.Pull2(p.old.rows("marks", encodeKey(p.uid), firstKey))
	defer stop()
	k, v, more := nextExpiry()

	// catchUp converts the producer expiry entries and snapshots that lie between the previous batch and the
	// next.
	catchUp := func() error {
		for p.writeSnapshotIfDue(false); more && int64At(k, 8) <= p.nextOffset; k, v, more = nextExpiry() {
			m, ok := decodeProducerExpiry(k, v)
			if !ok || m.number != p.nextExpiryNumber || m.offset != p.nextOffset {
				return fmt.Errorf("mark %d", p.nextExpiryNumber)
			}
			p.convertProducerExpiry(&m)
			p.writeSnapshotIfDue(false)
		}
		p.writeSnapshotIfDue(true)
		return p.out.err
	}

	for h, read := range p.old.iterateBatches(p.uid, p.nextOffset, staged) {
		if err := catchUp(); err != nil {
			return err
		}
		if h == nil || h.offset != p.nextOffset {
			return fmt.Errorf("the header of the batch at offset %d", p.nextOffset)
		}
		p.convertBatch(h, read)
	}
	if err := catchUp(); err != nil {
		return err
	}

	if more || len(p.pendingSnapshots) > 0 {
		return fmt.Errorf("its batches end at offset %d, before a mark or a snapshot", p.nextOffset)
	}
	return nil
}

// writeSnapshotIfDue writes the next pending producer snapshot if all batches and producer expiries before it
// have been converted. noMoreExpiries is true if no expiry is left to convert at the current offset.
func (p *partitionConverter) writeSnapshotIfDue(noMoreExpiries bool) {
	if len(p.pendingSnapshots) == 0 {
		return
	}

	next := &p.pendingSnapshots[0]
	expiriesAreConverted := noMoreExpiries || next.Marks <= p.nextExpiryNumber
	if next.offset == p.nextOffset && expiriesAreConverted {
		p.out.putProducerSnapshot(p.uid, p.nextEventNumber, next, p.producers)
		p.pendingSnapshots = p.pendingSnapshots[1:]
	}
}

// convertProducerExpiry applies a legacy producer expiry, and writes it to the partition's event log.
//
// It skips legacy entries that only dropped the tombstones of expired producers, because the current engine
// would choose different tombstones to drop. Keeping the tombstones is safe: the same retries are rejected, and
// the engine drops them later.
func (p *partitionConverter) convertProducerExpiry(m *producerExpiryEntry) {
	p.nextExpiryNumber++
	if !m.expiresProducer {
		return
	}

	if st := p.producers.state(m.pid); st.Live() {
		p.producers.set(m.pid, st.Expire(m.at))
	}
	p.writeHistoryEvent(m.at, encodeProducerExpiryEvent(m))
}

// convertBatch copies a batch to the new file, and adds its header to the partition's event log, from which
// producer state is recovered. If the batch's segment was deleted, only the header is written. A corrupt batch
// is copied unchanged, so that one flipped bit does not prevent the upgrade; reading that batch still fails
// afterwards.
func (p *partitionConverter) convertBatch(h *batchHeader, read func() []byte) {
	if h.idempotent {
		st := p.producers.state(h.pid)
		p.producers.set(h.pid, st.Apply(h.Attempt, h.offset, h.arrivalTime))
	}
	p.writeHistoryEvent(h.arrivalTime, encodeBatchEvent(h))
	p.nextOffset += int64(h.Count)

	seg := &p.segments[p.activeSegment]
	if h.offset < seg.base {
		return
	}
	seg.Next = p.nextOffset
	seg.Bytes += h.length
	seg.Batches++
	seg.LastAt = h.arrivalTime

	b := read()
	isIntact := int64(len(b)) == h.length && batch.Verify(b, h.Count) == nil
	if !isIntact || batch.CRC(b) != binary.BigEndian.Uint32(h.crc[:]) {
		p.corruptBatches++
	}
	p.out.putBatch(p.uid, h.offset, b)
}

// writeHistoryEvent adds an encoded event (an append or a producer expiry) to the partition's event log at the
// current offset. It first advances p.activeSegment to the segment that contains the offset.
func (p *partitionConverter) writeHistoryEvent(timestampMs int64, encoded []byte) {
	for ; p.activeSegment+1 < len(p.segments) && p.segments[p.activeSegment+1].base <= p.nextOffset; p.activeSegment++ {
		p.segments[p.activeSegment].Events = p.nextEventNumber
	}

	p.out.putWithChecksum("history", encodeKey(p.uid, p.nextOffset, p.nextEventNumber), encoded)
	p.nextEventNumber++
	p.latestTime = max(p.latestTime, timestampMs)
}
