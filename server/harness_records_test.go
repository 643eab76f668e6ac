package server_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
)

// Request headers.
const (
	contentTypeJSON   = "Content-Type: application/json"
	contentTypeNDJSON = "Content-Type: application/x-ndjson"
	contentTypePlain  = "Content-Type: text/plain"
	contentTypeForm   = "Content-Type: application/x-www-form-urlencoded" // the default of curl -d
	orderKeyHeader    = "Idempotency-Key: order-17"
)

// Paths of appends that take their idempotency keys from the field id.
const (
	keyFromBodyPath  = "/topics/t/records?idempotencyKeyFrom=body:/id"
	keyPerRecordPath = "/topics/t/records?idempotencyKeyFrom=each:/id"
)

const byteOrderMark = "\ufeff"

// postTwice sends a request twice, as a retrying client does, and fails the test unless only the second is a
// duplicate. It returns the first response.
func (e *env) postTwice(path, body string, headers ...string) openapi.AppendRecordResponse {
	e.t.Helper()
	first := decodeBody[openapi.AppendRecordResponse](e.do("POST", path, body, headers...).wantStatus(200))
	second := decodeBody[openapi.AppendRecordResponse](e.do("POST", path, body, headers...).wantStatus(200))
	if first.Duplicate || !second.Duplicate || first.Count != second.Count {
		e.t.Errorf("POST %s with %q: got %+v and then %+v, want an original and then its duplicate",
			path, body, first, second)
	}
	return first
}

// wantValues fails the test unless the records of a partition have exactly these values.
func (e *env) wantValues(partition string, want ...string) {
	e.t.Helper()
	var got []string
	for _, r := range decodeBody[openapi.RecordList](e.get(partition + "/records?values=base64").wantStatus(200)).Records {
		value, err := base64.StdEncoding.DecodeString(*r.ValueBase64)
		if err != nil {
			e.t.Fatal(err)
		}
		got = append(got, string(value))
	}
	if d := cmp.Diff(want, got); d != "" {
		e.t.Errorf("values (-want +got):\n%.2000s", d)
	}
}

// wantCounts checks the response to an append with an idempotency key for each record. An offset of -1 stands for
// null.
func (a *response) wantCounts(t *testing.T, stored, duplicates, offset int64) {
	t.Helper()
	got := decodeBody[openapi.AppendRecordResponse](a.wantStatus(200))
	if got.Count != stored {
		t.Errorf("count = %d, want %d: %s", got.Count, stored, a.body)
	}
	if got.Duplicates == nil || *got.Duplicates != duplicates {
		t.Errorf("got %s, want %d duplicates", a.body, duplicates)
	}
	if (got.Offset == nil) != (offset < 0) || got.Offset != nil && *got.Offset != offset {
		t.Errorf("got %s, want offset %d (-1 for null)", a.body, offset)
	}

	allDuplicates := stored == 0 && duplicates > 0
	if got.Duplicate != allDuplicates {
		t.Errorf("duplicate = %t, want %t: %s", got.Duplicate, allDuplicates, a.body)
	}
	if replayed := a.header.Get("Idempotent-Replayed") == "true"; replayed != allDuplicates {
		t.Errorf("Idempotent-Replayed = %t, want %t: %s", replayed, allDuplicates, a.body)
	}
}

// storedValues returns the bytes of the values in a partition.
func (e *env) storedValues(partition string) (values []string) {
	for _, r := range decodeBody[openapi.RecordList](e.get(partition + "/records?values=base64").wantStatus(200)).Records {
		value, _ := base64.StdEncoding.DecodeString(*r.ValueBase64)
		values = append(values, string(value))
	}
	return values
}

const oneRecordBatch = `{"records":[{"value":1}]}`

// batchWithRawIDs returns a batch of one record. The producer's numbers are JSON text, so they may be invalid.
func batchWithRawIDs(pid, epoch, seq string) string {
	return `{"pid":` + pid + `,"epoch":` + epoch + `,"baseSeq":` + seq + `,"records":[{"value":1}]}`
}

// producerBatch returns an idempotent producer's batch of one record.
func producerBatch(pid, epoch, seq int64) string {
	return fmt.Sprintf(`{"pid":%d,"epoch":%d,"baseSeq":%d,"records":[{"value":1}]}`, pid, epoch, seq)
}

// namedProducerBatch returns a named producer's batch of one record.
func namedProducerBatch(p openapi.Producer, seq int, value string) string {
	return fmt.Sprintf(`{"pid":%d,"epoch":%d,"baseSeq":%d,"records":[{"valueText":%q}]}`, p.PID, *p.Epoch, seq, value)
}

// jsonRecords returns n JSON records, separated by commas.
func jsonRecords(n int) string {
	s := `{"value":1}`
	for range n - 1 {
		s += `,{"value":1}`
	}
	return s
}

// encodeBatch returns a binary batch that contains only r, without a timestamp.
func encodeBatch(r batch.Record) string {
	var b batch.Builder
	r.Timestamp = batch.NoTimestamp
	b.Add(&r)
	return string(b.Build().Bytes)
}

// txAppend returns one append of a transaction. rest is empty, or has further JSON fields that end with a comma.
func txAppend(topic string, partition int, rest string) string {
	return fmt.Sprintf(`{"topic":%q,"partition":%d,%s"records":[{"value":1}]}`, topic, partition, rest)
}

// appendRequest returns a request that appends body to partition 0 of the topic t.
func appendRequest(media string, body []byte) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/topics/t/partitions/0/batches", bytes.NewReader(body))
	r.Header.Set("Content-Type", media)
	return r
}

func gzipped(t testing.TB, s string) string {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if _, err := io.WriteString(w, s); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func zstdCompressed(t testing.TB, s string) string {
	t.Helper()
	w, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	return string(w.EncodeAll([]byte(s), nil))
}

// fillPartition appends n records with the values 0 to n-1 to the partition p, in batches of the given size.
func fillPartition(e *env, p string, n, size int) {
	e.t.Helper()
	for i := 0; i < n; i += size {
		var records []string
		for j := i; j < min(i+size, n); j++ {
			records = append(records, fmt.Sprintf(`{"value":%d}`, j))
		}
		e.doJSON("POST", p+"/batches", `{"records":[`+strings.Join(records, ",")+`]}`).wantStatus(200)
	}
}

// checkedOffsetRange returns the range of offsets in list. It fails the test unless the offsets are consecutive and
// each record's value equals its offset.
func checkedOffsetRange(t testing.TB, list openapi.RecordList) (from, to int64) {
	t.Helper()
	if len(list.Records) == 0 {
		return list.NextOffset, list.NextOffset
	}
	for i, r := range list.Records {
		if string(r.Value) != fmt.Sprint(r.Offset) || r.Offset != list.Records[0].Offset+int64(i) {
			t.Errorf("record %d has offset %d and value %s, want %d for both",
				i, r.Offset, r.Value, list.Records[0].Offset+int64(i))
		}
	}
	return list.Records[0].Offset, list.Records[len(list.Records)-1].Offset + 1
}

// fillTopic appends n records to each of the partitions, in batches.
func fillTopic(e *env, topic string, n, size int, partitions ...int) {
	e.t.Helper()
	for _, p := range partitions {
		fillPartition(e, fmt.Sprintf("/topics/%s/partitions/%d", topic, p), n, size)
	}
}

// readWholeTopic reads the topic t to its end. It returns the offsets by partition, the last cursor and the number
// of requests.
func readWholeTopic(e *env, query string, cursor string) (offsets map[int][]int64, next string, requests int) {
	e.t.Helper()
	offsets = map[int][]int64{}
	for path := "/topics/t/records?" + query + cursor; ; requests++ {
		a := decodeBody[openapi.TopicRecordList](e.get(path).wantStatus(200))
		for _, r := range a.Records {
			offsets[r.Partition] = append(offsets[r.Partition], r.Offset)
		}
		if len(a.Cursor) > 100 {
			e.t.Errorf("the cursor has %d characters, want at most 100", len(a.Cursor))
		}

		path = "/topics/t/records?" + query + "&cursor=" + a.Cursor
		if a.EndOfTopic {
			return offsets, a.Cursor, requests + 1
		}
		if requests > 1000 {
			e.t.Fatal("the end of the topic was not reached after 1000 requests")
		}
	}
}

// offsetRange returns the offsets in [from, to).
func offsetRange(from, to int64) (all []int64) {
	for ; from < to; from++ {
		all = append(all, from)
	}
	return all
}

const billingPath = "/topics/t/consumers/billing"

// claim claims records for the consumer billing. fields is the JSON value of "member", and any further fields.
func (e *env) claim(fields string, headers ...string) []openapi.ConsumerClaim {
	e.t.Helper()
	return decodeBody[openapi.ClaimResponse](e.doJSON("POST", billingPath+"/claim", `{"member":`+fields+`}`, headers...).wantStatus(200)).Claims
}

// commitTo commits a position of the consumer billing. fields is the body without its braces.
func (e *env) commitTo(partition int, fields string) *response {
	e.t.Helper()
	return e.doJSON("PUT", fmt.Sprintf("%s/partitions/%d", billingPath, partition), `{`+fields+`}`)
}

// commitFields returns the JSON fields that commit the whole claim.
func commitFields(c openapi.ConsumerClaim) string {
	return fmt.Sprintf(`"nextOffset":%d,"generation":%d`, c.NextOffset, c.Generation)
}

func (e *env) isClosed(topic string, headers ...string) bool {
	e.t.Helper()
	return decodeBody[openapi.Topic](e.get("/topics/"+topic, headers...).wantStatus(200)).ClosedAt != ""
}

// The protocol's own suite runs in .ci/durable-streams. These tests are about how streams and topics fit together.
