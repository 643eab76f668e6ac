package kafka

import (
	"bytes"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/repeat"
)

// A recordComparison says how a retry is compared with the stored records. It always ignores whether a value was sent as
// JSON, text or bytes, the formatting of JSON, and the boundary of a multipart form.
type recordComparison struct{ ignoreHeaders, ignoreTimes bool }

// comparisonFor returns the comparison for a retry of u.
func comparisonFor(u *store.Unit) recordComparison {
	return recordComparison{ignoreHeaders: u.Key != nil && u.Key.CopiesHeaders}
}

// sameRecords reports whether the stored records starting at offset have the same payload as b. It ignores deleted
// records.
func (c recordComparison) sameRecords(b *batch.Batch, stored []*kgo.Record, offset int64) bool {
	var r batch.Reader
	if r.ResetVerified(b.Bytes) != nil {
		return false
	}

	var mine batch.Record
	for ; len(stored) > 0; offset++ {
		if ok, err := r.Next(&mine); !ok || err != nil {
			return err == nil
		}
		// The stored record at this offset has been deleted, so there is nothing to compare with.
		if stored[0].Offset != offset {
			continue
		}
		if !c.sameRecord(&mine, stored[0]) {
			return false
		}
		stored = stored[1:]
	}
	return true
}

func (c recordComparison) sameRecord(mine *batch.Record, stored *kgo.Record) bool {
	var theirs batch.Record
	fromKafkaRecord(&theirs, stored, time.Time{})
	if !sameBytes(mine.Key, theirs.Key) || !repeat.SameValue(mine, &theirs) {
		return false
	}

	// Compare the headers in Kafka's format, in which they include the record's timestamp.
	var encoded kmsg.Record
	toKafkaRecord(&encoded, mine)
	var storedHeaders []kmsg.Header
	for _, h := range stored.Headers {
		storedHeaders = append(storedHeaders, kmsg.Header(h))
	}

	return slices.EqualFunc(
		c.headersToCompare(encoded.Headers),
		c.headersToCompare(storedHeaders),
		func(a, b kmsg.Header) bool { return a.Key == b.Key && bytes.Equal(a.Value, b.Value) })
}

// headersToCompare removes the headers in which a retry may differ. One is always oncelog's own content-type, which
// comes first.
func (c recordComparison) headersToCompare(headers []kmsg.Header) []kmsg.Header {
	if len(headers) > 0 && headers[0].Key == headerContentType {
		headers = headers[1:]
	}
	return slices.DeleteFunc(headers, func(h kmsg.Header) bool {
		if h.Key == headerTimestamp {
			return c.ignoreTimes
		}
		return c.ignoreHeaders
	})
}

// sameBytes reports whether two byte slices are equal, treating nil and empty as different.
func sameBytes(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }
