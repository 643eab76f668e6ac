package codec

import (
	"github.com/oncelog/oncelog/server/internal/match"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/fair"
)

// Selection says which records an answer may have.
type Selection struct {
	Filter          *match.Filter // nil: all
	Limit, MaxBytes int
}

// Cut says how many of the records that were read fit into the answer.
type Cut struct {
	End            int64 // the offset after the last one
	Records, Bytes int
	Searched       int // records before End that a filter has looked at
}

// CutRecords finds the last record that Limit and MaxBytes allow. The first record may exceed
// MaxBytes, but not room.
func CutRecords(recs *store.Records, from int64, q Selection, room int) (Cut, error) {
	if c, ok := wholeBatches(recs, from, q); ok {
		return c, nil
	}
	c := Cut{End: from}
	var rd batch.Reader
	var rec batch.Record
	for i := range recs.Batches {
		b := &recs.Batches[i]
		if err := rd.ResetVerified(b.Bytes); err != nil {
			return c, err
		}
		for offset := b.BaseOffset; ; offset++ {
			ok, err := rd.Next(&rec)
			if err != nil {
				return c, err
			}
			if !ok {
				break
			}
			if offset < from {
				continue
			}
			if q.Filter.Matches(&rec) {
				most := q.MaxBytes
				if c.Records == 0 {
					most = room
				}
				if c.Records == q.Limit || c.Bytes+rec.PayloadBytes() > most {
					return c, nil
				}
				c.Records++
				c.Bytes += rec.PayloadBytes()
			}
			c.End, c.Searched = offset+1, c.Searched+1
			if offset%1024 == 0 {
				fair.GiveWay()
			}
		}
	}
	c.End = recs.End(from)
	return c, nil
}

// wholeBatches is a fast path of CutRecords. It succeeds if all records fit, and decodes
// nothing: the records are never larger than the encoded batches.
func wholeBatches(recs *store.Records, from int64, q Selection) (c Cut, ok bool) {
	c.End = recs.End(from)
	var rd batch.Reader
	for i := range recs.Batches {
		b := &recs.Batches[i]
		if rd.ResetVerified(b.Bytes) != nil { // CutRecords reports the error, before the answer begins
			return c, false
		}
		c.Bytes += len(b.Bytes)
		c.Records += int(b.LastOffset - max(b.BaseOffset, from) + 1)
	}
	return c, q.Filter == nil && c.Bytes <= q.MaxBytes && c.Records <= q.Limit
}

// SizeOf returns the size of the batches in bytes, with some more for each.
func SizeOf(recs *store.Records, each int64) (n int64) {
	for i := range recs.Batches {
		n += each + int64(len(recs.Batches[i].Bytes))
	}
	return n
}
