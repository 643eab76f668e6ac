package server_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// Each of these small requests asks the server to repeat some work for each part of a key or for each record. It is
// refused before that work is done. The test is not parallel, because it counts all allocations.
func TestSmallRequestsDoNotAmplifyWork(t *testing.T) {
	testrun.Long(t)
	e := newEnv(t, withWebhooks).unchecked()
	e.doJSON("PUT", "/topics/t", `{"maxBatchBytes":4194304}`).wantStatus(201)
	e.putTokenSource(`"idempotencyKeyFrom":"each:","keyFrom":"header:X-Long"`)
	const records = "/topics/t/records?"

	longID, manyLines := `{"id":"`+strings.Repeat("é", 1<<20)+`"}`, strings.Repeat("1\n", 8000)
	long := "X-Long: " + strings.Repeat("k", 12000)
	const manyHeaders = http.DefaultMaxHeaderValueCount - 10 // the client adds a few, and net/http refuses more
	for _, c := range []struct{ path, body, header, code string }{
		{records + strings.Repeat("idempotencyKeyFrom=each:/id&", 19), longID, long, "too-large"},
		{records + strings.Repeat("idempotencyKeyFrom=body:/id&", 19), longID, long, "too-large"},
		{records + "idempotencyKeyFrom=each:&idempotencyKeyFrom=header:X-Long", manyLines, long, "too-large"},
		{records + "idempotencyKeyFrom=each:&keyFrom=header:X-Long", manyLines, long, "too-large"},
		{records + "idempotencyKeyFrom=each:&key=" + strings.Repeat("k", 2000), manyLines, long, "too-large"},
		{records + "headers=a", manyLines, "A: ", "invalid-argument"},
		{"/hooks/t", manyLines, long, "too-large"},
	} {
		headers := []string{contentTypeNDJSON, hookToken, c.header}
		for c.header == "A: " && len(headers) < manyHeaders {
			headers = append(headers, c.header)
		}

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		e.do("POST", c.path, c.body, headers...).wantProblem(c.code)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 12<<20 {
			t.Errorf("%.70s allocated %d MiB, want at most 12", c.path, allocated>>20)
		}
	}

	e.wantValues("/topics/t/partitions/0")
}

// These bodies have no id. They are refused for their size, before the server searches them for one.
func TestSizeIsCheckedBeforeKeysAreSought(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.doJSON("PUT", "/topics/t", `{"maxBatchBytes":5}`).wantStatus(201)
	for _, kind := range []string{"each", "body"} {
		e.doJSON("POST", "/topics/t/records?idempotencyKeyFrom="+kind+":/a&idempotencyKeyFrom="+kind+":/b", `{"c":1}`).
			wantProblem("too-large")
	}
}

func TestCopiedRecordCountsOnlyItsValue(t *testing.T) {
	t.Parallel()
	e := newEnv(t, func(o *server.Options) { o.MaxBodyBytes = 1000 }).unchecked()
	e.doJSON("PUT", "/topics/t", `{"maxBatchBytes":1000}`).wantStatus(201)

	encode := func(valueBytes ...int) string {
		var b batch.Builder
		for _, n := range valueBytes {
			b.Add(&batch.Record{
				Timestamp: batch.NoTimestamp, Key: []byte("k"), Value: make([]byte, n),
				Headers: []batch.Header{{Name: "a", Value: "b"}},
			})
		}
		return string(b.Encode().Bytes)
	}

	const path = "/topics/t/partitions/0/batches?copied=%t"
	binary := "Content-Type: " + batch.ContentType
	e.do("POST", fmt.Sprintf(path, false), encode(1000), binary).wantProblem("too-large")
	e.do("POST", fmt.Sprintf(path, true), encode(1001), binary).wantProblem("too-large")
	e.do("POST", fmt.Sprintf(path, true), encode(1000, 1000), binary).wantProblem("malformed-request")
	e.doJSON("POST", fmt.Sprintf(path, true), `{"records":[{"value":1}]}`).wantProblem("malformed-request")
	e.do("POST", fmt.Sprintf(path, true), encode(1000), binary).wantStatus(200)
}

// The largest record that a topic allows can be stored and read, even if it exceeds the memory for reads.
func TestRecordAsLargeAsItsTopicAllows(t *testing.T) {
	t.Parallel()
	e := newEnv(t, func(o *server.Options) { o.MaxBodyBytes, o.ReadMemory = 12<<20, 1 }).unchecked()
	p := e.createTopic("t")
	body := `"` + strings.Repeat("0123456789", 1<<20+1000) + `"`

	e.doJSON("POST", "/topics/t/records", body).wantStatus(413).wantBodyContains("maxBatchBytes", "--max-body-bytes")
	e.doJSON("PATCH", "/topics/t", `{"maxBatchBytes":33554433}`).wantProblem(invalid)
	e.doJSON("PATCH", "/topics/t", `{"maxBatchBytes":33554432}`).wantStatus(200)
	e.doJSON("POST", "/topics/t/records", strings.Repeat("1", 12<<20+1)).wantStatus(413).wantBodyContains("maxBatchBytes",
		"--max-body-bytes")

	e.doJSON("POST", "/topics/t/records", body).wantStatus(200)
	want := `"value":` + body + `,"valueBase64":"` + base64.StdEncoding.EncodeToString([]byte(body)) + `"`
	if got := e.get(p + "/records?values=both").wantStatus(200).body; !strings.Contains(string(got), want) {
		t.Errorf("got %.200s, want the value that was appended, as JSON and in base64", got)
	}
}
