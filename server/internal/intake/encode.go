package intake

import (
	"sync"
	"unicode/utf8"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// builders keeps the memory in which batches are encoded, up to keptMemory bytes each.
var builders = sync.Pool{New: func() any { return new(batch.Builder) }}

const keptMemory = 1 << 20

// encode makes a unit of each group.
func (d *draft) encode(groups []group) ([]store.Unit, error) {
	units := make([]store.Unit, len(groups))
	for g, group := range groups {
		b, err := d.encodeBatch(group.records)
		if err != nil {
			return nil, err
		}
		if d.CountOnlyBody {
			b.PayloadBytes, b.LargestRecord = len(d.req.Body), len(d.req.Body)
		}
		to := store.Partition{Topic: d.req.Topic.Name, Number: group.partition}
		units[g] = store.Unit{Principal: d.Owner, Key: d.id, Appends: []store.Append{{Partition: to, Batch: b}}}
		if d.each {
			ids := make([]string, len(group.records))
			for j, i := range group.records {
				ids[j] = d.ids[i]
			}
			units[g].RecordKeys = &store.RecordKeys{Texts: ids, AtLeast: d.KeepKeys}
		}
	}
	return units, nil
}

// encodeBatch encodes some of the records. The digest leaves out their headers, which may change between attempts.
// Records with idempotency keys of their own need no digest, because their payloads are not compared.
func (d *draft) encodeBatch(records []int32) (batch.Batch, error) {
	b := builders.Get().(*batch.Builder) //nolint:errcheck,forcetypeassert // nothing else is put there
	defer func() {
		if b.EncodedLen() <= keptMemory {
			b.Reset()
			builders.Put(b)
		}
	}()
	var bare batch.Builder // the same records without headers
	digest := !d.each && !d.NoDigest
	rec := batch.Record{Timestamp: batch.NoTimestamp}
	for _, i := range records {
		d.describe(&rec, int(i))
		if i == 0 { // what the request gives to all records must be within the limits of a record
			if err := codec.CheckRecord(&rec); err != nil {
				return batch.Batch{}, err
			}
		}
		if b.Add(&rec); digest && len(d.headers) > 0 {
			rec.Headers = rec.Headers[:0]
			bare.Add(&rec)
		}
	}
	if digest && bare.Len() == 0 {
		return b.Build(), nil
	}
	out := b.Encode()
	if digest {
		out.Digest = bare.Build().Digest
	}
	return out, nil
}

// describe makes rec the i-th record. It reuses the memory of rec's headers.
func (d *draft) describe(rec *batch.Record, i int) {
	d.setValue(rec, i)
	rec.Key = d.recordKeyOf(i)
	rec.KeyForm = textOrBytes(rec.Key)
	if rec.Headers = rec.Headers[:0]; i < d.withHeaders {
		rec.Headers = append(rec.Headers, d.headers...)
	}
	if d.Marker != nil && d.senderWroteID(i) {
		rec.Headers = append(rec.Headers, d.Marker(d.idOf(i)))
	}
}

func textOrBytes(data []byte) batch.Form {
	if utf8.Valid(data) {
		return batch.FormText
	}
	return batch.FormBytes
}
