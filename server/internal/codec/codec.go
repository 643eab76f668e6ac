// Package codec decodes request bodies into record batches, and encodes stored records as response bodies. It
// also defines read cursors and the API's formats for integers and times. It works on bytes, and contains no
// HTTP handlers.
//
// For decoding, start with batches.go, transaction.go and bare_values.go, which all use the JSON decoder in
// decoder.go. For encoding, start with [Writer] in writer.go.
package codec

import (
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// Media types in which records are sent and returned. Package batch defines the media type of the binary
// format.
const (
	MediaJSON        = place.MediaJSON
	MediaNDJSON      = place.MediaNDJSON
	MediaEventStream = "text/event-stream" // without a charset, because some clients refuse a stream that names one
)

// Names of the HTTP headers that this package's error messages refer to.
const (
	HeaderRecordKey      = "Record-Key"
	HeaderIdempotencyKey = "Idempotency-Key"
)

// ParseInteger parses an integer from 0 to 2^53−1, which must consist only of digits and not start
// with an unnecessary zero.
func ParseInteger[T ~string | ~[]byte](v T) (int64, bool) {
	const maxDigits = 16 // 2^53−1 has 16 decimal digits.
	leadingZero := len(v) > 1 && v[0] == '0'
	if len(v) == 0 || len(v) > maxDigits || leadingZero {
		return 0, false
	}

	var n int64
	for i := range len(v) {
		c := v[i] - '0'
		if c > 9 {
			return 0, false
		}
		n = n*10 + int64(c)
	}
	return n, n <= sequence.Max
}

// timeLayout is RFC 3339 in UTC with milliseconds.
const timeLayout = "2006-01-02T15:04:05.000Z"

// FormatTime formats a time for an API response: RFC 3339 in UTC, with milliseconds.
func FormatTime(t time.Time) string { return string(appendTime(make([]byte, 0, len(timeLayout)), t)) }

// appendTime appends t in timeLayout. Package time formats [time.RFC3339] several times faster than any other
// layout, and the response to an append has up to two times, so the milliseconds are added by hand.
func appendTime(b []byte, t time.Time) []byte {
	b = t.UTC().AppendFormat(b, time.RFC3339)
	ms := t.Nanosecond() / int(time.Millisecond)
	return append(b[:len(b)-len("Z")], '.', '0'+byte(ms/100), '0'+byte(ms/10%10), '0'+byte(ms%10), 'Z')
}

// TimeOrNil formats t with [FormatTime]. For the zero time it returns nil, which is encoded as JSON null.
func TimeOrNil(t time.Time) *string {
	if t.IsZero() {
		return nil
	}
	return new(FormatTime(t))
}

// WaitOrNil converts what a consumer waits for in an added partition. It returns nil if it need not wait.
func WaitOrNil(w store.GrowthWait) *openapi.PartitionWait {
	if w.IsZero() {
		return nil
	}
	return &openapi.PartitionWait{Partition: w.Parent, Offset: w.Before}
}

// OffsetOrNil returns a pointer to n. A negative n means "unknown" and yields nil, which is encoded as JSON
// null.
func OffsetOrNil(n int64) *int64 {
	if n < 0 {
		return nil
	}
	return &n
}

func appendTimeOrNull(b []byte, t time.Time) []byte {
	if t.IsZero() {
		return append(b, "null"...)
	}
	b = append(b, '"')
	b = appendTime(b, t)
	return append(b, '"')
}
