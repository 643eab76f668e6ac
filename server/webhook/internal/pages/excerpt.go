package pages

import (
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// excerptBytesPerRecord is the byte budget per requested record when a few records are copied out of a large
// batch.
const excerptBytesPerRecord = 512

// copyRecordsFromBatch copies up to limit records out of a page's first batch, starting at offset from, so that
// the large batch can be freed. It returns the page unchanged if copying would save little memory.
//
// Concurrent webhook delivery may alternate between records of several large batches that do not all fit into
// its cache. Small copies do fit, which avoids reading a whole batch again for every record.
func copyRecordsFromBatch(page *store.Records, from int64, limit int) store.Records {
	bytesLeft := limit * excerptBytesPerRecord
	if len(page.Batches) == 0 || len(page.Batches[0].Bytes) < 4*bytesLeft {
		return *page
	}

	var builder batch.Builder
	first := &page.Batches[0]
	begin := max(from, first.BaseOffset)
	end := begin
	_, err := Each(&store.Records{Batches: page.Batches[:1]}, begin, func(r *Record) bool {
		bytesLeft -= RecordSize(&r.Record)
		if bytesLeft < 0 {
			return false
		}
		builder.Add(&r.Record)
		end++
		return end-begin < int64(limit)
	})
	// Fall back to the whole page if no record fits or the batch is corrupt. The caller gets the decoding error
	// when it reads the page.
	if err != nil || end == begin {
		return *page
	}

	header := store.BatchHeader{BaseOffset: begin, LastOffset: end - 1, AppendedAt: first.AppendedAt}
	return store.Records{
		Bounds:  page.Bounds,
		Batches: []store.StoredBatch{{BatchHeader: header, Bytes: builder.Build().Bytes}},
	}
}

// RecordSize returns the combined size in bytes of a record's key, value and headers.
func RecordSize(r *batch.Record) int {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Name) + len(h.Value)
	}
	return n
}
