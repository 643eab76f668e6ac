package server_test

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/batch"
)

func TestTrailingNULIsNamed(t *testing.T) {
	t.Parallel()
	const (
		json    = "Content-Type: application/json"
		ndjson  = "Content-Type: application/x-ndjson"
		records = "POST /topics/t/records"
		batches = "POST /topics/t/partitions/0/batches"
		item    = `"topic":"t","partition":0,"records":[{"value":1}]`
	)
	e := newEnv(t, withDurableStreams, withWebhooks).unchecked()
	e.createTopic("t")
	e.do("POST", "/producers", "").wantStatus(201)
	e.doJSON("PUT", "/v1/stream/s", "").wantStatus(201)
	e.doJSON("PUT", "/topics/t/source", sourceSettings("github")).wantStatus(201)

	for _, c := range []struct {
		line, body string
		headers    []string
	}{
		{records, `{"t":21.5}`, []string{json}},
		{records, `7`, []string{json}},
		{records, "1\n2", []string{ndjson}},
		{records, "1\n2\n", []string{ndjson}},
		{records + "?idempotencyKeyFrom=each:/id", `[{"id":2}]`, []string{json}},
		{records + "?idempotencyKeyFrom=each:/id", `{"id":3}` + "\n", []string{json}},
		{batches, oneRecordBatch, []string{json}},
		{batches, `{"value":1}` + "\n", []string{ndjson}},
		{"POST /appends", `{"appends":[{"pid":0,"epoch":0,"baseSeq":0,` + item + `}]}`, []string{json}},
		{"POST /transactions", `{"appends":[{` + item + `}]}`, []string{json, "Idempotency-Key: a"}},
		{"PATCH /topics/t", `{"label":"a"}`, []string{json}},
		{"POST /producers", "", nil},
		{"POST /v1/stream/s", `{"t":21.5}`, []string{json}},
		{"POST /hooks/t", `{"t":21.5}`, signedHeaders("github", "a", `{"t":21.5}`, "X-GitHub-Delivery: a")},
	} {
		method, path, _ := strings.Cut(c.line, " ")
		for _, end := range []string{"\x00", "\x00\x00\x00\x00", "\x00\r\n"} {
			a := e.do(method, path, c.body+end, c.headers...)
			detail := decodeBody[map[string]any](a)["detail"]
			if text, _ := detail.(string); a.status < 400 || strings.Count(text, "NUL byte") != 1 {
				t.Errorf("%s with %q: got %d %q, want a refusal that names the NUL byte once",
					c.line, c.body+end, a.status, text)
			}
		}

		if a := e.do(method, path, c.body, c.headers...); a.status >= 300 {
			t.Errorf("%s with %q: got %d %s, want success without the NUL byte", c.line, c.body, a.status, a.body)
		}
	}

	binary := encodeBatch(batch.Record{Timestamp: batch.NoTimestamp, Value: []byte("1"), ValueForm: batch.FormJSON})
	e.do("POST", "/topics/t/partitions/0/batches", binary+"\x00", "Content-Type: "+batch.ContentType).
		wantProblemDetail(malformed, "NUL byte")

	// The rest of a buffer may hold an earlier message.
	e.doJSON("POST", "/topics/t/records", "{}\x00:21.5}").wantProblemDetail(malformed, "NUL byte")
}

func TestTrailingZeroOfOtherDataIsNoMistake(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.createTopic("t")
	e.do("POST", "/topics/t/records", "text\x00", contentTypePlain).wantStatus(200)
	e.do("POST", "/topics/t/records?idempotencyKeyFrom=each:/id&missingKey=store", "{}\x00",
		"Content-Type: application/x-ndjson").wantStatus(200)

	for _, body := range []string{"{\x00}\x00", "\x08\x00", "\xff\x01\x00"} {
		detail := e.doJSON("POST", "/topics/t/records", body).wantProblem(malformed).Detail
		if strings.Contains(detail, "NUL") {
			t.Errorf("%q: detail = %q, want no advice on C strings", body, detail)
		}
	}
}
