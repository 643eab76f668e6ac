package producer

import (
	"context"
	"encoding/base64"
	"fmt"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
)

// timestampLayout is the format of record timestamps in the server's JSON.
const timestampLayout = "2006-01-02T15:04:05.000Z"

// A batchDecoder decodes the binary batches of one page. Its records are identical to those that [ParseRecord]
// returns for a JSON response.
type batchDecoder struct {
	topic     string
	partition int
	scan      bool // true for Client.Scan, which omits Stored.JSON and avoids copying keys and values

	// Consecutive records usually have the same media type and time, so the last conversion of each is cached.
	contentType   string
	mediaType     batch.MediaType
	timestamp     time.Time
	timestampText string

	scratch []byte // reusable buffer for base64 encoding
}

// yieldRecords yields the records of verified batches, and reports whether the loop continues. It skips the records
// before from, because the first batch may begin before the offset that was requested. Once ctx has ended, it
// yields ctx's error instead of the next record.
func (d *batchDecoder) yieldRecords(
	ctx context.Context, batches []StoredBatch, from int64, yield func(Stored, error) bool,
) bool {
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

			if err := ctx.Err(); err != nil {
				yield(Stored{}, err)
				return false
			}

			// For speed, the fields are set inline instead of in a helper. Writing through a pointer would
			// incur the garbage collector's write barrier, which a local variable avoids.
			out.Key, out.KeyFormat = record.Key, toClientFormat(record.Key, record.KeyForm)
			out.Value, out.ValueFormat = record.Value, toClientFormat(record.Value, record.ValueForm)
			if record.ValueForm == batch.FormRaw {
				out.Value, out.ValueFormat = d.decodeRawValue(&record)
			}
			out.Headers = append([]Header(nil), record.Headers...)
			out.ContentType = record.ContentType
			out.Timestamp = b.AppendedAt
			if record.Timestamp != batch.NoTimestamp {
				out.Timestamp = time.UnixMilli(record.Timestamp).UTC()
			}

			if !d.scan {
				out.Key, out.Value = copyBytes(out.Key), copyBytes(out.Value)
				out.JSON, out.Partition = d.buildJSONRecord(&out)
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

// toClientFormat returns the [Format] of a stored key or value, or FormatAuto if the key or value is nil.
func toClientFormat(content []byte, form batch.Form) Format {
	switch {
	case content == nil:
		return FormatAuto
	case form == batch.FormText:
		return FormatText
	case form == batch.FormJSON:
		return FormatJSON
	}
	return FormatBytes
}

// decodeRawValue returns the value of a record that was stored as a raw HTTP body, and the [Format] that its
// Content-Type implies.
func (d *batchDecoder) decodeRawValue(r *batch.Record) ([]byte, Format) {
	if r.ContentType != d.contentType {
		d.contentType = r.ContentType
		d.mediaType, _ = batch.ParseMediaType(r.ContentType) // A body with a malformed type is read as bytes.
	}
	form, value := d.mediaType.ReadForm(r.Value, ValidJSON)
	return value, toClientFormat(value, form)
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

// buildJSONRecord builds the JSON representation that the server would have sent for r. It also returns a new pointer
// to the partition number, for r.Partition.
func (d *batchDecoder) buildJSONRecord(r *Stored) (_ *openapi.StoredRecord, partition *int) {
	if !r.Timestamp.Equal(d.timestamp) {
		d.timestamp, d.timestampText = r.Timestamp, r.Timestamp.Format(timestampLayout)
	}

	// Read spends most of its time allocating, so the JSON record, its value string and its partition number
	// share one allocation.
	fields := new(struct {
		json      openapi.StoredRecord
		value     string
		partition int
	})
	j := &fields.json
	fields.partition = d.partition
	j.Offset = r.Offset
	j.Timestamp = d.timestampText
	j.Headers = []openapi.Header{}
	if len(r.Headers) > 0 {
		j.Headers = make([]openapi.Header, len(r.Headers))
		for i, h := range r.Headers {
			j.Headers[i] = openapi.Header(h)
		}
	}
	if r.ContentType != "" {
		j.ContentType = new(r.ContentType)
	}

	if r.KeyFormat == FormatText {
		j.Key = new(string(r.Key))
	} else if r.Key != nil {
		j.KeyBase64 = new(d.encodeBase64(r.Key))
	}

	switch r.ValueFormat {
	case FormatJSON, FormatCheckedJSON:
		j.Value = r.Value
	case FormatText:
		fields.value, j.ValueText = string(r.Value), &fields.value
	case FormatBytes:
		fields.value, j.ValueBase64 = d.encodeBase64(r.Value), &fields.value
	case FormatAuto: // The record is a tombstone.
		j.Value = []byte("null")
	}

	return j, &fields.partition
}

func (d *batchDecoder) encodeBase64(b []byte) string {
	d.scratch = base64.StdEncoding.AppendEncode(d.scratch[:0], b)
	return string(d.scratch)
}
