package kafka

import (
	"encoding/json/jsontext"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// Record values are stored unchanged, so that any Kafka consumer can read them. A record's content type and
// client-supplied timestamp go into these Kafka record headers.
const (
	headerContentType = "content-type"
	headerTimestamp   = "oncelog-timestamp"

	mediaJSON  = "application/json"
	mediaText  = "text/plain"
	mediaBytes = "application/octet-stream"

	timeLayout = "2006-01-02T15:04:05.000Z07:00"
)

// toKafkaRecord converts an oncelog record to a Kafka record in dst, reusing the memory of dst.Headers.
func toKafkaRecord(dst *kmsg.Record, r *batch.Record) {
	dst.Key, dst.Value, dst.Headers = r.Key, r.Value, dst.Headers[:0]
	add := func(name, value string) {
		dst.Headers = append(dst.Headers, kmsg.Header{Key: name, Value: []byte(value)})
	}

	media := contentTypeHeaderFor(r)
	if media != "" || slices.ContainsFunc(r.Headers, func(h batch.Header) bool { return h.Name == headerContentType }) {
		// A read treats the first content-type header as oncelog's own, and removes it. Add that header first,
		// even if it is empty, so that a user's header with the same name survives.
		add(headerContentType, media)
	}
	for _, h := range r.Headers {
		add(restoreBinaryHeader(h))
	}
	if r.Timestamp != batch.NoTimestamp {
		add(headerTimestamp, time.UnixMilli(r.Timestamp).UTC().Format(timeLayout))
	}
}

// contentTypeHeaderFor returns the content-type header to store with a record, so that a read can tell whether
// the value was sent as JSON, text, bytes or a raw HTTP body. It returns "" if that can be inferred from the
// value.
func contentTypeHeaderFor(r *batch.Record) string {
	switch {
	case r.Value == nil:
		return ""
	case r.ValueForm == batch.FormRaw:
		return r.ContentType
	case r.ValueForm == batch.FormJSON && !looksLikeJSON(r.Value):
		return mediaJSON
	case r.ValueForm == batch.FormText && textNeedsContentType(r.Value):
		return mediaText
	case r.ValueForm == batch.FormBytes && utf8.Valid(r.Value):
		return mediaBytes
	}
	return ""
}

// looksLikeJSON reports whether a value starts like a JSON object or array. Other JSON values, such as numbers,
// are read as text unless the record has a content-type header.
func looksLikeJSON(value []byte) bool { return len(value) > 0 && (value[0] == '{' || value[0] == '[') }

// looksLikeText reports whether a key or value is read as text if nothing says otherwise. Avro and Protobuf from a schema
// registry begin with a NUL byte. Some of those records happen to be valid UTF-8, and must not get another form than
// the rest.
func looksLikeText(b []byte) bool { return !startsWithNUL(b) && utf8.Valid(b) }

func startsWithNUL(b []byte) bool { return len(b) > 0 && b[0] == 0 }

// textNeedsContentType reports whether a text would be taken for JSON or for bytes without a content-type header.
func textNeedsContentType(text []byte) bool { return looksLikeJSON(text) || startsWithNUL(text) }

// fromKafkaRecord converts a Kafka record to an oncelog record in dst. It omits the record's timestamp if it
// equals appended, the batch's arrival time, because timestamps default to the arrival time.
func fromKafkaRecord(dst *batch.Record, r *kgo.Record, appended time.Time) {
	*dst = batch.Record{Key: r.Key, Value: r.Value, Headers: dst.Headers[:0], Timestamp: r.Timestamp.UnixMilli()}
	if r.Key != nil && looksLikeText(r.Key) {
		dst.KeyForm = batch.FormText
	}

	media, known := "", false
	for _, h := range r.Headers {
		if !utf8.ValidString(h.Key) || !utf8.Valid(h.Value) {
			dst.Headers = append(dst.Headers, encodeBinaryHeader(h.Key, h.Value))
			continue
		}

		value := string(h.Value)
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
		dst.Headers = append(dst.Headers, batch.Header{Name: h.Key, Value: value})
	}

	if dst.Timestamp < 0 || dst.Timestamp > batch.MaxTimestamp || dst.Timestamp == appended.UnixMilli() {
		dst.Timestamp = batch.NoTimestamp
	}
	dst.ValueForm = detectValueFormat(r.Value, media)
	if dst.ValueForm == batch.FormRaw {
		dst.ContentType = media
	}
}

// detectValueFormat infers whether a record value is JSON, text or bytes, from the value and its content-type
// header. A value with another content type, such as image/png, is treated as a raw HTTP body.
func detectValueFormat(value []byte, contentType string) batch.Form {
	switch {
	case value == nil:
		return batch.FormJSON
	case (contentType == "" && looksLikeJSON(value) || contentType == mediaJSON) &&
		jsontext.Value(value).IsValid() && !store.TooDeep(value):
		return batch.FormJSON
	case contentType == "" && looksLikeText(value),
		contentType == mediaText && textNeedsContentType(value) && utf8.Valid(value):
		return batch.FormText
	case contentType == "" || contentType == mediaBytes && utf8.Valid(value):
		return batch.FormBytes
	}
	return batch.FormRaw
}
