package pages

import (
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// excerptBytesPerRecord is the room that an excerpt has for each record that was asked for.
const excerptBytesPerRecord = 512

// copyBatchExcerpt returns a copy of at most some records of a page's first batch, from an offset on. If that would save little
// memory, it returns the page.
//
// A push that works through several imports needs a few records from a large batch of each. It has no room to keep all
// those batches, so it would read a whole one for every record.
func copyBatchExcerpt(page *store.Records, from int64, records int) store.Records {
	bytesLeft := records * excerptBytesPerRecord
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
		return end-begin < int64(records)
	})
	if err != nil || end == begin { // whoever decodes the page gets the same error
		return *page
	}
	header := store.BatchHeader{BaseOffset: begin, LastOffset: end - 1, AppendedAt: first.AppendedAt}
	return store.Records{Bounds: page.Bounds, Batches: []store.StoredBatch{{BatchHeader: header, Bytes: builder.Build().Bytes}}}
}

// RecordSize returns about how many bytes a record has.
func RecordSize(r *batch.Record) int {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Name) + len(h.Value)
	}
	return n
}
