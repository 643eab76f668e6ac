package server

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/oncelog/oncelog/store"
)

// recordsETag returns the ETag of a response with the records in the offset range [from, end). The tag ignores
// highWatermark and earliestOffset, so those fields may be stale in a cached JSON response.
func recordsETag(recs *store.Records, q readRequest, from, end int64) string {
	// The same search can give an admin another response than it gives other callers.
	variant := string(q.values)
	if q.decrypt != nil {
		variant += "-decrypted"
	}
	return fmt.Sprintf(`"%s-%d-%d-%d-%08x-%s-%s"`,
		recs.Bounds.TopicID, q.partition.Number, from, end, checksumBatches(recs, end), q.media, variant)
}

// checksumBatches returns a checksum of the CRCs and arrival times of the batches that start before end. After
// a restore from a backup, new records reuse the offsets of lost ones. Having the checksum in the ETag stops
// clients from using their cached copies of the lost records.
func checksumBatches(recs *store.Records, end int64) uint32 {
	var sum uint32
	var b [12]byte
	for i := range recs.Batches {
		if recs.Batches[i].BaseOffset >= end {
			break
		}
		binary.BigEndian.PutUint32(b[:], recs.Batches[i].CRC)
		binary.BigEndian.PutUint64(b[4:], uint64(recs.Batches[i].AppendedAt.UnixMilli()))
		sum = crc32.Update(sum, crc32.IEEETable, b[:])
	}
	return sum
}
