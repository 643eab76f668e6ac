package repair

import (
	"encoding/binary"
	"math"

	"github.com/oncelog/oncelog/store/bolt/internal/consumers"
	"github.com/oncelog/oncelog/store/bolt/internal/pid"
	"github.com/oncelog/oncelog/store/bolt/internal/producers"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/sequence"
)

// deleteDangling deletes those of a partition's rows that refer to something lost, and counts them as lost too.
func (r *rebuild) deleteDangling(b row.Bucket, uid uint64, dangles func(k, sealed []byte) bool) error {
	found, err := r.out.deleteWhere(b, uid, dangles)
	r.lostRows[b] = r.lostRows[b] || found
	return err
}

func (p *partition) deleteDanglingBookmarks(state *producers.Table) error {
	return p.deleteDangling(row.InBookmarks, p.uid, func(k, _ []byte) bool {
		id := row.OffsetOf(k)
		bookmark, err := pid.ReadBookmark(p.out.tx, pid.BookmarkKey{UID: p.uid, ID: id})
		producer := state.LiveState(id)
		return err != nil || producer == nil || p.pids.ByID(id) == nil || bookmark.NextSeq > producer.NextSeq()
	})
}

// deleteDanglingPositions deletes the positions beyond the partition's end, whose consumers would skip new records.
func (p *partition) deleteDanglingPositions() error {
	return p.deleteDangling(row.InConsumers, p.uid, func(k, sealed []byte) bool {
		var pos consumers.Position
		err := row.DecodeSealed(k, sealed, &pos)
		return err != nil || pos.Next > p.end || !pos.Done.From(p.end).Empty() || !pos.Past.Handled.From(p.end).Empty()
	})
}

// A stream is a row of "streams", without the progress of its scan.
type stream struct {
	revision, producers int64
	streamSeq           []byte
}

func decodeStream(value []byte) (s stream, ok bool) {
	fields := row.Reader{Rest: value}
	s = stream{revision: fields.Number(math.MaxInt64), producers: fields.Number(math.MaxInt64), streamSeq: fields.Text()}
	if len(fields.Rest) > 0 {
		fields.Number(sequence.Max)
	}
	return s, isFullyRead(&fields)
}

// repairStream marks a Durable Stream as incomplete if it has lost producers or its own row. The engine then reads
// the producers from the headers of the records again.
func (p *partition) repairStream() error {
	var stored stream
	if sealed := p.out.buckets[row.InStreams].Get(row.UIDKey(p.uid)); sealed != nil {
		stored, _ = decodeStream(withoutSum(sealed))
	}
	var surviving int64
	for range p.out.rowsOf(row.InWriters, p.uid) {
		surviving++
	}
	if surviving == stored.producers {
		return nil
	}

	if p.stored.Earliest > 0 || p.out.hasRowsOf(row.InErased, p.uid) {
		p.report.warn("%v: the stream's producers are read from its records again, "+
			"so the retry of a write whose records were removed can be stored twice", p)
	}

	const scannedTo = 0
	value := binary.AppendUvarint(nil, uint64(stored.revision+1))
	value = row.AppendText(binary.AppendUvarint(value, uint64(surviving)), stored.streamSeq)
	return p.out.put(row.InStreams, row.UIDKey(p.uid), binary.AppendUvarint(value, scannedTo))
}
