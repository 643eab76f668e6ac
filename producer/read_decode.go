package producer

import (
	"encoding/base64"
	"fmt"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
)

// timestampLayout is how the server writes the time of a record in JSON.
const timestampLayout = "2006-01-02T15:04:05.000Z"

var formatOfForm = [...]Format{batch.FormBytes: FormatBytes, batch.FormText: FormatText, batch.FormJSON: FormatJSON}

// A batchDecoder turns the stored batches of one page into the records that [ParseRecord] would make of the server's JSON.
type batchDecoder struct {
	topic     string
	partition int
	scan      bool // records have no JSON, and point into their page

	// Consecutive records usually have the same media type and time, so the last conversion of each is cached.
	contentType   string
	mediaType     batch.MediaType
	timestamp     time.Time
	timestampText string

	scratch []byte // for encoding base64
}

// yieldRecords yields the records of verified batches, and reports whether the loop continues. It skips the records
// before from, because the first batch may begin before the offset that was requested.
func (d *batchDecoder) yieldRecords(batches []StoredBatch, from int64, yield func(Stored, error) bool) bool {
	var reader batch.Reader
	var record batch.Record
	out := Stored{Record: Record{Topic: d.topic, Partition: new(d.partition)}}
	for _, b := range batches {
		err := reader.ResetVerified(b.Bytes)
		for i := 0; err == nil && i < reader.Len(); i++ {
			out.Offset = b.BaseOffset + int64(i)
			if _, err = reader.Next(&record); err != nil || out.Offset < from {
				continue
			}
			d.convert(&out, &record, b.AppendedAt)
			if !d.scan {
				out.Key, out.Value = copyBytes(out.Key), copyBytes(out.Value)
				d.addJSON(&out)
			}
			if !yield(out, nil) {
				return false
			}
		}
		if err != nil {
			detail := fmt.Sprintf("the batch at offset %d cannot be read", b.BaseOffset)
			yield(Stored{}, &Error{Code: CodeForeignAnswer, Outcome: openapi.NotApplied, Detail: detail, Err: err})
			return false
		}
	}
	return true
}

// convert overwrites the content of out with that of a decoded record. The key and the value still point into the page.
func (d *batchDecoder) convert(out *Stored, r *batch.Record, appendedAt time.Time) {
	out.Key, out.Value, out.ContentType, out.Timestamp = r.Key, r.Value, r.ContentType, appendedAt
	out.Headers = append([]Header(nil), r.Headers...)
	if r.Timestamp != batch.NoTimestamp {
		out.Timestamp = time.UnixMilli(r.Timestamp).UTC()
	}
	valueForm := r.ValueForm
	if valueForm == batch.FormRaw {
		if r.ContentType != d.contentType {
			d.contentType = r.ContentType
			d.mediaType, _ = batch.ParseMediaType(r.ContentType) // A body with a malformed type is read as bytes.
		}
		valueForm, out.Value = d.mediaType.ReadForm(r.Value, ValidJSON)
	}
	out.KeyFormat, out.ValueFormat = FormatAuto, FormatAuto
	if r.Key != nil {
		out.KeyFormat = formatOfForm[r.KeyForm]
	}
	if r.Value != nil {
		out.ValueFormat = formatOfForm[valueForm]
	}
}

// copyBytes is like bytes.Clone, which is slower for short slices because it goes through append.
func copyBytes(b []byte) []byte {
	if b == nil {
		return nil
	}
	copied := make([]byte, len(b))
	copy(copied, b)
	return copied
}

// addJSON sets out.JSON to what the server would have sent for the record.
func (d *batchDecoder) addJSON(out *Stored) {
	if !out.Timestamp.Equal(d.timestamp) {
		d.timestamp, d.timestampText = out.Timestamp, out.Timestamp.Format(timestampLayout)
	}
	// Read spends most of its time allocating, so the targets of three pointers share one allocation.
	fields := new(struct {
		json      openapi.StoredRecord
		value     string
		partition int
	})
	j := &fields.json
	fields.partition, j.Offset, j.Timestamp, j.Headers = d.partition, out.Offset, d.timestampText, []openapi.Header{}
	out.JSON, out.Partition = j, &fields.partition
	if len(out.Headers) > 0 {
		j.Headers = make([]openapi.Header, len(out.Headers))
		for i, h := range out.Headers {
			j.Headers[i] = openapi.Header(h)
		}
	}
	if out.ContentType != "" {
		j.ContentType = new(out.ContentType)
	}
	if out.KeyFormat == FormatText {
		j.Key = new(string(out.Key))
	} else if out.Key != nil {
		j.KeyBase64 = new(d.encodeBase64(out.Key))
	}
	switch out.ValueFormat {
	case FormatJSON:
		j.Value = out.Value
	case FormatText:
		fields.value, j.ValueText = string(out.Value), &fields.value
	case FormatBytes:
		fields.value, j.ValueBase64 = d.encodeBase64(out.Value), &fields.value
	case FormatAuto: // The record is a tombstone.
		j.Value = []byte("null")
	}
}

func (d *batchDecoder) encodeBase64(b []byte) string {
	d.scratch = base64.StdEncoding.AppendEncode(d.scratch[:0], b)
	return string(d.scratch)
}
