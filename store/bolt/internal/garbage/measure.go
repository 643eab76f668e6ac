package garbage

import (
	"bytes"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/scan"
)

// The size of a range is usually not known when it is queued, because its batches are compressed. That does not
// matter while the store can simply delete the rows. While a backup prevents that, the store measures them instead, so
// that they do not count against its size limit.

// A measurement is how far [List.Measure] has come in one range. It is not stored, because no backup outlives the
// process.
type measurement struct {
	bytes    int64        // the space of the rows that have been measured, and not yet deleted
	finished []row.Bucket // the buckets that have been measured completely
	next     []byte       // the key at which to continue in the bucket nextIn
	nextIn   row.Bucket
}

// Measure adds up the space of the rows in the oldest ranges that are not measured yet, until it has spent a budget as
// [List.Collect] does. It returns a list with the results, and does not change l.
func (l List) Measure(tx *bbolt.Tx, budget int64) List {
	measured := slices.Clone(l)
	for i := range measured {
		for _, b := range measured[i].Buckets {
			if budget <= 0 {
				return measured
			}
			if !slices.Contains(measured[i].measured.finished, b) {
				measured[i].measureBucket(tx, b, l[:i], &budget)
			}
		}
	}
	return measured
}

// measureBucket measures the range in one bucket, until the budget is spent. It leaves out the rows that are also in an
// earlier range, as the expired segments of a deleted topic are.
func (e *Entry) measureBucket(tx *bbolt.Tx, b row.Bucket, earlier List, budget *int64) {
	overlapping := earlier.overlapping(&e.Range)
	*budget -= int64(len(earlier))

	m := &e.measured
	from := e.From
	if m.next != nil && m.nextIn == b {
		from = m.next
	}

	pageSize := tx.DB().Info().PageSize
	c := scan.NewCursor(b.Of(tx), e.To)
	for k, v := c.Seek(from); k != nil && bytes.Compare(k, e.To) < 0; k, v = c.Next() {
		if !overlapping.Contains(b, k) {
			m.bytes += spaceOfRow(k, v, pageSize)
		}

		if *budget -= int64(len(v) + RowOverheadBytes + len(overlapping)); *budget <= 0 {
			m.next, m.nextIn = append(bytes.Clone(k), 0), b
			return
		}
	}
	m.finished = append(slices.Clone(m.finished), b)
}

// overlapping returns the entries whose keys overlap those of r.
func (l List) overlapping(r *Range) (found List) {
	for i := range l {
		if bytes.Compare(l[i].From, r.To) < 0 && bytes.Compare(r.From, l[i].To) < 0 {
			found = append(found, l[i])
		}
	}
	return found
}

// spaceOfRow estimates the space that a row takes in the file, with its share of the unused end of its leaf. A leaf has
// at least two rows, and wastes less than a page and less than one more row.
//
// The estimate errs on the high side. A low one would let the error grow with every segment that expires during a
// backup, until the store refuses appends. A high one lets it exceed its limit a little, until the rows are deleted.
func spaceOfRow(k, v []byte, pageSize int) int64 {
	const elementHeaderBytes = 16

	size, page := int64(elementHeaderBytes+len(k)+len(v)), int64(pageSize)
	return size + min(2*size*size/page, page/2)
}
