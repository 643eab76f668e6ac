package transfer

import (
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// This file prepares one server's records for another. oncelog relay uses it too.

// ForEachRecord calls visit for each record in the batches whose offset is at least from, until visit returns
// false. A record without a timestamp is given its batch's append time, so that the copy keeps the original
// time.
func ForEachRecord(stored []producer.StoredBatch, from int64, visit func(offset int64, r *batch.Record) bool) error {
	for _, b := range stored {
		records, err := batch.NewReader(b.Bytes)
		if err != nil {
			return err
		}

		var r batch.Record
		for offset := b.BaseOffset; ; offset++ {
			if ok, err := records.Next(&r); err != nil {
				return err
			} else if !ok {
				break
			}

			if r.Timestamp == batch.NoTimestamp {
				r.Timestamp = b.AppendedAt.UnixMilli()
			}
			if offset >= from && !visit(offset, &r) {
				return nil
			}
		}
	}
	return nil
}

// EncodedBytes returns an upper bound on the bytes that a record adds to a batch, in oncelog's format and in Kafka's.
func EncodedBytes(r *batch.Record) int {
	// framing covers a record's encoding overhead, beyond its payload and content type.
	const framing = 104

	return r.PayloadBytes() + 5*len(r.Headers) + len(r.ContentType) + framing
}
