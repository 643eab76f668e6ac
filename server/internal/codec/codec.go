// Package codec turns the bodies of requests into batches, and records into the bodies of answers. It also has
// cursors, and the forms of numbers and times. It works on bytes, and does not handle requests.
//
// batches.go, transaction.go and values.go are the ways in, with the decoder beneath them. [Writer] is the way out.
package codec

import (
	"time"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/store/sequence"
)

// Media types of records, besides that of package batch.
const (
	MediaJSON        = place.MediaJSON
	MediaNDJSON      = place.MediaNDJSON
	MediaEventStream = "text/event-stream"
)

// Names of header fields that problems with a body refer to.
const (
	HeaderRecordKey      = "Record-Key"
	HeaderIdempotencyKey = "Idempotency-Key"
)

// ParseInteger parses an integer from 0 to 2^53−1, which must consist only of digits and not start
// with an unnecessary zero.
func ParseInteger[T ~string | ~[]byte](v T) (int64, bool) {
	const maxDigits = 16 // of 2^53−1
	if len(v) == 0 || len(v) > maxDigits || (v[0] == '0' && len(v) > 1) {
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

// FormatTime formats a time as all answers do.
func FormatTime(t time.Time) string { return t.UTC().Format(timeLayout) }

// TimeOrNil returns nil, which JSON shows as null, for an unknown time.
func TimeOrNil(t time.Time) *string {
	if t.IsZero() {
		return nil
	}
	return new(FormatTime(t))
}

// OffsetOrNil returns nil, which JSON shows as null, for an unknown number, which is −1.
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
	b = t.UTC().AppendFormat(b, timeLayout)
	return append(b, '"')
}
