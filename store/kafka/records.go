package kafka

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/repeat"
)

// Values are stored unchanged, so that every Kafka consumer can read them. These headers contain
// what the value does not tell.
const (
	headerContentType = "content-type"
	headerTimestamp   = "oncelog-timestamp"

	mediaJSON  = "application/json"
	mediaText  = "text/plain"
	mediaBytes = "application/octet-stream"

	timeLayout = "2006-01-02T15:04:05.000Z07:00"
)

// Positions in Kafka's format.
const (
	lengthPos     = 8
	crcPos        = 17
	attributesPos = 21
	recordsPos    = 61
)

const transactionalAttribute = 1 << 4 // an attribute

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encodeKafkaBatch converts a batch to Kafka's format. All records get the time of their arrival. Retention, the expiry of
// producers and reads from a time on depend on it, and brokers reject timestamps in the future.
func encodeKafkaBatch(b *batch.Batch, producer store.ProducerSeq, attributes int16, arrival time.Time) ([]byte, error) {
	var r batch.Reader
	if err := r.ResetVerified(b.Bytes); err != nil {
		return nil, err
	}
	head := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, Attributes: attributes, LastOffsetDelta: b.Count - 1, NumRecords: b.Count,
		FirstTimestamp: arrival.UnixMilli(), MaxTimestamp: arrival.UnixMilli(),
		ProducerID: producer.ID, ProducerEpoch: int16(producer.Epoch), FirstSequence: int32(producer.BaseSeq),
	}
	out := make([]byte, recordsPos, recordsPos+len(b.Bytes)+len(b.Bytes)/8+16*int(b.Count))
	var rec batch.Record
	var kafkaRecord kmsg.Record
	var encoded []byte
	for i := range b.Count {
		if _, err := r.Next(&rec); err != nil {
			return nil, err
		}
		toKafkaRecord(&kafkaRecord, &rec)
		kafkaRecord.OffsetDelta = i
		encoded = kafkaRecord.AppendTo(encoded[:0])           // it begins with to.Length, which is 0
		out = binary.AppendVarint(out, int64(len(encoded)-1)) // the real one
		out = append(out, encoded[1:]...)
	}
	head.Length = int32(len(out) - lengthPos - 4)
	head.AppendTo(out[:0])
	binary.BigEndian.PutUint32(out[crcPos:], crc32.Checksum(out[attributesPos:], castagnoli))
	return out, nil
}

// toKafkaRecord converts a record. It reuses the headers of to.
func toKafkaRecord(dst *kmsg.Record, r *batch.Record) {
	dst.Key, dst.Value, dst.Headers = r.Key, r.Value, dst.Headers[:0]
	add := func(name, value string) {
		dst.Headers = append(dst.Headers, kmsg.Header{Key: name, Value: []byte(value)})
	}
	media := requiredContentType(r)
	if media != "" || slices.ContainsFunc(r.Headers, func(h batch.Header) bool { return h.Name == headerContentType }) {
		add(headerContentType, media) // the first one counts
	}
	for _, h := range r.Headers {
		add(h.Name, h.Value)
	}
	if r.Timestamp != batch.NoTimestamp {
		add(headerTimestamp, time.UnixMilli(r.Timestamp).UTC().Format(timeLayout))
	}
}

// requiredContentType returns the content-type header that a record needs, so that reads return the value in
// the original form. It returns "" if the value is enough.
func requiredContentType(r *batch.Record) string {
	switch {
	case r.Value == nil:
		return ""
	case r.ValueForm == batch.FormRaw:
		return r.ContentType
	case r.ValueForm == batch.FormJSON && !looksLikeJSON(r.Value):
		return mediaJSON
	case r.ValueForm == batch.FormText && looksLikeJSON(r.Value):
		return mediaText
	case r.ValueForm == batch.FormBytes && utf8.Valid(r.Value):
		return mediaBytes
	}
	return ""
}

// looksLikeJSON reports whether a value starts like a JSON object or array. Without a header, other JSON
// values are read as text.
func looksLikeJSON(value []byte) bool { return len(value) > 0 && (value[0] == '{' || value[0] == '[') }

// fromKafkaRecord converts a record. appended is the time of its batch, which is the default for the
// timestamp.
func fromKafkaRecord(dst *batch.Record, r *kgo.Record, appended time.Time) {
	*dst = batch.Record{Key: r.Key, Value: r.Value, Headers: dst.Headers[:0], Timestamp: r.Timestamp.UnixMilli()}
	if r.Key != nil && utf8.Valid(r.Key) {
		dst.KeyForm = batch.FormText
	}
	media, known := "", false
	for _, h := range r.Headers {
		value := strings.ToValidUTF8(string(h.Value), "\ufffd")
		if h.Key == headerTimestamp {
			if at, err := time.Parse(timeLayout, value); err == nil {
				dst.Timestamp = at.UnixMilli()
				continue
			}
		}
		if h.Key == headerContentType && !known {
			media, known = value, true
			continue
		}
		dst.Headers = append(dst.Headers, batch.Header{Name: strings.ToValidUTF8(h.Key, "\ufffd"), Value: value})
	}
	if dst.Timestamp < 0 || dst.Timestamp > batch.MaxTimestamp || dst.Timestamp == appended.UnixMilli() {
		dst.Timestamp = batch.NoTimestamp
	}
	dst.ValueForm = detectValueForm(r.Value, media)
	if dst.ValueForm == batch.FormRaw {
		dst.ContentType = media
	}
}

// detectValueForm returns the form of a value. A content-type that the value does not need belongs to a raw
// body.
func detectValueForm(value []byte, media string) batch.Form {
	switch {
	case value == nil:
		return batch.FormJSON
	case (media == "" && looksLikeJSON(value) || media == mediaJSON) && jsontext.Value(value).IsValid() && !store.TooDeep(value):
		return batch.FormJSON
	case (media == "" || media == mediaText && looksLikeJSON(value)) && utf8.Valid(value):
		return batch.FormText
	case media == "" || media == mediaBytes && utf8.Valid(value):
		return batch.FormBytes
	}
	return batch.FormRaw
}

// sameRecords reports whether the stored records from an offset on have the same payload as a batch.
// It ignores deleted records, and headers that this package adds.
func sameRecords(b *batch.Batch, stored []*kgo.Record, offset int64) bool {
	whole, err := batch.Parse(b.Bytes)
	var r batch.Reader
	if err != nil || r.ResetVerified(b.Bytes) != nil {
		return false
	}
	userHeaders := func(h []batch.Header) []batch.Header {
		return slices.DeleteFunc(h, func(h batch.Header) bool { return h.Name == headerTimestamp || h.Name == headerContentType })
	}
	var mine, theirs batch.Record
	for ; len(stored) > 0; offset++ {
		if ok, err := r.Next(&mine); !ok || err != nil {
			return err == nil
		}
		if stored[0].Offset != offset { // deleted by compaction
			continue
		}
		fromKafkaRecord(&theirs, stored[0], time.Time{})
		stored = stored[1:]
		bothJSON := mine.ValueForm == batch.FormJSON && theirs.ValueForm == batch.FormJSON
		if !sameBytes(mine.Key, theirs.Key) ||
			!sameBytes(mine.Value, theirs.Value) && !(bothJSON && repeat.SameJSON(mine.Value, theirs.Value)) ||
			mine.Timestamp != batch.NoTimestamp && mine.Timestamp != theirs.Timestamp ||
			whole.Digest == b.Digest && !slices.Equal(userHeaders(mine.Headers), userHeaders(theirs.Headers)) { // otherwise they are not part of the payload
			return false
		}
	}
	return true
}

// sameBytes reports whether two values are equal. nil and empty are different.
func sameBytes(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }
