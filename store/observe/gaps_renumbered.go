package observe

import (
	"hash/crc32"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// A named producer's sequences continue across epochs, so after a new claim it uses the missing numbers in any case. An
// import gives them to the missing records, but a device that has discarded those gives them to later ones. The record
// that was refused tells the two apart, because only the import stores it under the same number as before.

// A refusedRecord identifies a refused record of a named producer. It is saved in the gaps file.
type refusedRecord struct {
	Epoch    int64
	Checksum uint32
}

// endBefore makes the gap end at a refused batch.
func (g *openGap) endBefore(refused *store.Append) {
	g.End, g.Refused = refused.Producer.BaseSeq, g.identifyRecord(refused, 0)
}

// identifyRecord returns what identifies a record of a refused batch, or nil if later epochs cannot be compared with it.
func (g *openGap) identifyRecord(refused *store.Append, index int64) *refusedRecord {
	// A producer with bookmarks reads its source again from the last one, which need not give the same bytes.
	if !g.isNamed || refused.Bookmark != "" {
		return nil
	}
	return &refusedRecord{Epoch: refused.Producer.Epoch, Checksum: recordChecksum(&refused.Batch, index)}
}

// mayBeRenumberedIn reports whether the batches of an epoch may have other records under the missing numbers.
func (g *openGap) mayBeRenumberedIn(epoch int64) bool {
	return g.Refused != nil && epoch > g.Refused.Epoch
}

// resumeAt takes note that a named producer has stored the sequences below nextSeq under a higher epoch.
func (g *openGap) resumeAt(nextSeq int64) (hasChanged bool) {
	if nextSeq <= max(g.ExpectedSeq, g.ResumedEnd) {
		return false
	}

	g.ResumedEnd, g.Continued, g.HasNewEpoch = nextSeq, true, true
	return true
}

// isRenumberedBy reports whether a stored batch has given the refused record's number to another record.
//
// Other records are mistaken for the missing ones if the producer keeps its epoch, continues through another gateway,
// or uses bookmarks.
func (g *openGap) isRenumberedBy(stored *store.Append) bool {
	refused, seq := g.Refused, g.End
	if g.AwaitsResend {
		refused, seq = g.LastRefused, g.RefusedEnd-1
	}

	index := seq - stored.Producer.BaseSeq
	if refused == nil || stored.Producer.Epoch <= refused.Epoch || index < 0 || index >= int64(stored.Batch.Count) {
		return false
	}
	return recordChecksum(&stored.Batch, index) != refused.Checksum
}

// recordChecksum covers the key and the value of one record in a batch. It leaves out the timestamp and the headers,
// which often differ between runs.
func recordChecksum(b *batch.Batch, index int64) uint32 {
	records, err := batch.NewReader(b.Bytes)
	if err != nil {
		return 0
	}

	var r batch.Record
	for range index + 1 {
		if ok, err := records.Next(&r); !ok || err != nil {
			return 0
		}
	}
	return crc32.Update(crc32.ChecksumIEEE(r.Key), crc32.IEEETable, r.Value)
}
