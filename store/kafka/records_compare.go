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
type recordComparison struct{ ignoreHeaders, ignoreTrace bool }

// comparisonFor returns the comparison for a retry of u.
func comparisonFor(u *store.Unit) recordComparison {
	return recordComparison{ignoreHeaders: u.Key != nil && u.Key.CopiesHeaders, ignoreTrace: u.Key != nil}
}

// compareRecords returns how b differs from the stored records starting at offset. It ignores deleted records.
func (c recordComparison) compareRecords(b *batch.Batch, stored []*kgo.Record, offset int64) (found store.Difference) {
	malformed := store.Difference{Value: true}
	var r batch.Reader
	if r.ResetVerified(b.Bytes) != nil {
		return malformed
	}

	var mine batch.Record
	for ; len(stored) > 0 && found.IsAtMostTimestamp(); offset++ {
		ok, err := r.Next(&mine)
		if err != nil {
			return malformed
		}
		if !ok {
			break
		}

		// The stored record at this offset has been deleted, so there is nothing to compare with.
		if stored[0].Offset != offset {
			continue
		}
		found = found.Plus(c.compareRecord(&mine, stored[0]))
		stored = stored[1:]
	}
	return found
}

func (c recordComparison) compareRecord(mine *batch.Record, stored *kgo.Record) store.Difference {
	var theirs batch.Record
	fromKafkaRecord(&theirs, stored, time.Time{})

	// Compare the headers in Kafka's format, in which they include the record's timestamp.
	var encoded kmsg.Record
	toKafkaRecord(&encoded, mine)
	var storedHeaders []kmsg.Header
	for _, h := range stored.Headers {
		storedHeaders = append(storedHeaders, kmsg.Header(h))
	}
	myHeaders, myTimes := c.headersToCompare(encoded.Headers)
	theirHeaders, theirTimes := c.headersToCompare(storedHeaders)

	d := repeat.CompareHeaders(myHeaders, theirHeaders)
	d.RecordKey = !sameBytes(mine.Key, theirs.Key)
	d.Value = !repeat.SameValue(mine, &theirs)
	d.Timestamp = !slices.Equal(myTimes, theirTimes)
	return d
}

// headersToCompare separates a record's timestamps from its other headers, and leaves out those in which a retry may
// differ. One is always oncelog's own content-type, which comes first.
func (c recordComparison) headersToCompare(all []kmsg.Header) (headers []batch.Header, timestamps []string) {
	if len(all) > 0 && all[0].Key == headerContentType {
		all = all[1:]
	}

	for _, h := range all {
		if h.Key == headerTimestamp {
			timestamps = append(timestamps, string(h.Value))
		} else if !c.ignoreHeaders {
			headers = append(headers, batch.Header{Name: h.Key, Value: string(h.Value)})
		}
	}
	if c.ignoreTrace {
		headers = repeat.WithoutTraceContext(headers)
	}
	return headers, timestamps
}

// sameBytes reports whether two byte slices are equal, treating nil and empty as different.
func sameBytes(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }
