package repair

import (
	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/sequence"
)

// A rowVerifier reads a partition's batches and packs, and compares them with their events.
type rowVerifier struct {
	*records.Cursor
	tx     *bbolt.Tx
	uid    uint64
	events event.Cursor
}

func newRowVerifier(tx *bbolt.Tx, uid uint64, from int64) *rowVerifier {
	v := &rowVerifier{Cursor: records.NewCursor(tx, uid, nil), tx: tx, uid: uid, events: event.NewCursor(tx, uid)}
	v.SeekFrom(from)
	return v
}

// take advances by one row and returns its records, or nil unless they are those that were appended.
func (v *rowVerifier) take() []records.Part {
	mustBeWhole := v.IsBatch()
	parts, err := v.TakeVerified()
	if err != nil {
		return nil
	}

	for _, part := range parts {
		appended, err := v.batchAround(part.From)
		if err != nil || !appended.Includes(part) || mustBeWhole && part.Span != appended.Span {
			return nil
		}
	}
	return parts
}

func (v *rowVerifier) batchAround(offset int64) (records.Batch, error) {
	if e, err := v.events.BatchAt(offset); err == nil {
		return e.BatchMetadata(), nil
	}
	e, err := event.FindBatch(v.tx, v.uid, offset)
	return e.BatchMetadata(), err
}

// repairRecordsAndSegments deletes the damaged batches and packs, and marks the missing records as erased, so that
// readers skip them.
func (p *partition) repairRecordsAndSegments() error {
	damagedRows, missing, err := p.verifyRecords()
	if err != nil {
		return err
	}
	for _, offset := range damagedRows {
		if err := p.out.deleteRecords(p.uid, offset); err != nil {
			return err
		}
	}

	if err := p.writeSegments(); err != nil {
		return err
	}
	for _, offsets := range missing {
		if err := p.eraseLost(offsets); err != nil {
			return err
		}
	}
	return nil
}

// verifyRecords returns the offsets of the damaged rows, and the ranges that no intact row covers.
func (p *partition) verifyRecords() (damagedRows []int64, missing []records.Span, err error) {
	covered := p.firstOffset()
	for rows := newRowVerifier(p.out.tx, p.uid, covered); rows.Offset() <= sequence.Max && p.out.ctx.Err() == nil; {
		offset := rows.Offset()
		parts := rows.take()
		if parts == nil || offset < covered {
			damagedRows = append(damagedRows, offset)
			continue
		}

		for _, part := range parts {
			if part.From > covered {
				missing = append(missing, records.Span{From: covered, To: part.From})
			}
			covered = part.To
			p.out.countRead(len(part.Bytes))
			p.verifying.advance(len(part.Bytes))
		}
	}
	return damagedRows, append(missing, records.Span{From: covered, To: p.end}), p.out.ctx.Err()
}

// eraseLost erases and reports those of the missing offsets that were neither erased nor trimmed.
func (p *partition) eraseLost(missing records.Span) error {
	removed := p.erased.WithAllBelow(p.stored.Earliest)
	for from := removed.NextRecord(missing.From); from < missing.To; {
		to := min(missing.To, removed.NextHole(from), p.segmentEnd(from))
		lost := records.Span{From: from, To: to}
		p.lost = p.lost.With(lost)
		p.report.addLost(p.name, lost)
		if err := p.out.put(row.InErased, p.key(from), row.Encode(to)); err != nil {
			return err
		}
		from = removed.NextRecord(to)
	}
	return nil
}

// extendToLastRow moves the partition's end past its last intact row, which may have lost both its event and its
// segment.
func (p *partition) extendToLastRow() {
	rows := records.NewCursor(p.out.tx, p.uid, nil)
	if rows.SeekBack(sequence.Max); rows.Offset() > sequence.Max {
		return
	}
	if parts, err := rows.TakeVerified(); err == nil {
		p.end = max(p.end, parts[len(parts)-1].To)
	}
}
