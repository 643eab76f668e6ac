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

const (
	saysJSON   = "Content-Type: application/json"
	saysNDJSON = "Content-Type: application/x-ndjson"
	byteOrder  = "\ufeff"
	byBodyID   = "/topics/t/records?idempotencyKeyFrom=body:/id"
)

// postTwice delivers a request twice, as its sender may, and fails unless the second time is a duplicate.
func (e *env) postTwice(path, body string, headers ...string) openapi.AppendRecordResponse {
	e.t.Helper()
	first := as[openapi.AppendRecordResponse](e.do("POST", path, body, headers...).is(200))
	second := as[openapi.AppendRecordResponse](e.do("POST", path, body, headers...).is(200))
	if first.Duplicate || !second.Duplicate || first.Count != second.Count {
		e.t.Errorf("%s, %q: %+v, then %+v", path, body, first, second)
	}
	return first
}

// holdsBytes fails unless the records of a partition have exactly these values.
func (e *env) holdsBytes(partition string, want ...string) {
	e.t.Helper()
	var got []string
	for _, r := range as[openapi.RecordList](e.get(partition + "/records?values=base64").is(200)).Records {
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

const (
	eachID    = "/topics/t/records?idempotencyKeyFrom=each:/id"
	linesType = "Content-Type: application/x-ndjson"
)

// counts expects the answer to an append with a key for each record. An offset of −1 stands for null.
func (a *answer) counts(t *testing.T, stored, leftOut, offset int64) {
	t.Helper()
	got := as[openapi.AppendRecordResponse](a.is(200))
	duplicate := stored == 0 && leftOut > 0
	if got.Count != stored || got.Duplicates == nil || *got.Duplicates != leftOut || got.Duplicate != duplicate ||
		(got.Offset == nil) != (offset < 0) || got.Offset != nil && *got.Offset != offset ||
		(a.header.Get("Idempotent-Replayed") == "true") != duplicate {
		t.Errorf("%s; want %d stored at %d, and %d left out", a.body, stored, offset, leftOut)
	}
}

// storedValues returns the bytes of the values in a partition.
func (e *env) storedValues(partition string) (values []string) {
	for _, r := range as[openapi.RecordList](e.get(partition + "/records?values=base64").is(200)).Records {
		value, _ := base64.StdEncoding.DecodeString(*r.ValueBase64)
		values = append(values, string(value))
	}
	return values
}

const form = "Content-Type: application/x-www-form-urlencoded" // what curl -d says

const key17 = "Idempotency-Key: order-17"

const one = `{"records":[{"value":1}]}`

func oneAt(pid, epoch, seq string) string {
	return `{"pid":` + pid + `,"epoch":` + epoch + `,"baseSeq":` + seq + `,"records":[{"value":1}]}`
}

// batch1 is a batch of one record.
func batch1(pid, epoch, seq int64) string {
	return fmt.Sprintf(`{"pid":%d,"epoch":%d,"baseSeq":%d,"records":[{"value":1}]}`, pid, epoch, seq)
}

// named is a batch of one record of a named producer.
func named(p openapi.Producer, seq int, value string) string {
	return fmt.Sprintf(`{"pid":%d,"epoch":%d,"baseSeq":%d,"records":[{"valueText":%q}]}`, p.PID, *p.Epoch, seq, value)
}

func records(n int) string {
	s := `{"value":1}`
	for range n - 1 {
		s += `,{"value":1}`
	}
	return s
}

func encoded(r batch.Record) string {
	var b batch.Builder
	r.Timestamp = batch.NoTimestamp
	b.Add(&r)
	return string(b.Build().Bytes)
}

func txAppend(topic string, partition int, rest string) string {
	return fmt.Sprintf(`{"topic":%q,"partition":%d,%s"records":[{"value":1}]}`, topic, partition, rest)
}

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

func zstded(t testing.TB, s string) string {
	t.Helper()
	w, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	return string(w.EncodeAll([]byte(s), nil))
}

// fill appends n records with the values 0 … n−1 in batches of the size.
func fill(e *env, p string, n, size int) {
	e.t.Helper()
	for i := 0; i < n; i += size {
		var records []string
		for j := i; j < min(i+size, n); j++ {
			records = append(records, fmt.Sprintf(`{"value":%d}`, j))
		}
		e.json("POST", p+"/batches", `{"records":[`+strings.Join(records, ",")+`]}`).is(200)
	}
}

// values are the offsets and values of a list, which must agree.
func values(t testing.TB, list openapi.RecordList) (from, to int64) {
	t.Helper()
	if len(list.Records) == 0 {
		return list.NextOffset, list.NextOffset
	}
	for i, r := range list.Records {
		if string(r.Value) != fmt.Sprint(r.Offset) || r.Offset != list.Records[0].Offset+int64(i) {
			t.Errorf("record %d at offset %d holds %s", i, r.Offset, r.Value)
		}
	}
	return list.Records[0].Offset, list.Records[len(list.Records)-1].Offset + 1
}

// fillTopic appends n records to each of the partitions, in batches.
func fillTopic(e *env, topic string, n, size int, partitions ...int) {
	e.t.Helper()
	for _, p := range partitions {
		fill(e, fmt.Sprintf("/topics/%s/partitions/%d", topic, p), n, size)
	}
}

// readAll reads a topic to its end, and gives the offsets by partition.
func readAll(e *env, query string, cursor string) (offsets map[int][]int64, next string, requests int) {
	e.t.Helper()
	offsets = map[int][]int64{}
	for path := "/topics/t/records?" + query + cursor; ; requests++ {
		a := as[openapi.TopicRecordList](e.get(path).is(200))
		for _, r := range a.Records {
			offsets[r.Partition] = append(offsets[r.Partition], r.Offset)
		}
		if len(a.Cursor) > 100 {
			e.t.Errorf("a cursor of %d characters", len(a.Cursor))
		}

		path = "/topics/t/records?" + query + "&cursor=" + a.Cursor
		if a.EndOfTopic {
			return offsets, a.Cursor, requests + 1
		}
		if requests > 1000 {
			e.t.Fatal("there is no end")
		}
	}
}

func upTo(from, to int64) (all []int64) {
	for ; from < to; from++ {
		all = append(all, from)
	}
	return all
}

const billing = "/topics/t/consumers/billing"

func (e *env) claim(members string, headers ...string) []openapi.ConsumerClaim {
	e.t.Helper()
	return as[openapi.ClaimResponse](e.json("POST", billing+"/claim", `{"member":`+members+`}`, headers...).is(200)).Claims
}

func (e *env) commitTo(partition int, members string) *answer {
	e.t.Helper()
	return e.json("PUT", fmt.Sprintf("%s/partitions/%d", billing, partition), `{`+members+`}`)
}

// done commits all of a claim.
func done(c openapi.ConsumerClaim) string {
	return fmt.Sprintf(`"nextOffset":%d,"generation":%d`, c.NextOffset, c.Generation)
}

func (e *env) isClosed(topic string, headers ...string) bool {
	e.t.Helper()
	return as[openapi.Topic](e.get("/topics/"+topic, headers...).is(200)).ClosedAt != ""
}
