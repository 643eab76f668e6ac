package server_test

import (
	"encoding/json/jsontext"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// objectWithFields returns a JSON object with n fields that all have different names.
func objectWithFields(n int) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(`,"` + strconv.FormatInt(int64(i), 36) + `":1`)
	}
	return "{" + b.String()[1:] + "}"
}

// A body takes memory in proportion to its length, whatever it contains.
func TestManyFieldsTakeLittleMemory(t *testing.T) {
	e := newBoltEnv(t)
	e.do("PUT", "/topics/t", "").wantStatus(201)
	object := objectWithFields(testrun.Size(250_000, 1_000_000))
	const ndjson, binary = "Content-Type: application/x-ndjson", "Content-Type: " + batch.ContentType
	var b batch.Builder
	b.Add(&batch.Record{Value: []byte(object), ValueForm: batch.FormJSON, Timestamp: batch.NoTimestamp})

	for _, tc := range []struct{ method, path, contentType, body string }{
		{"POST", "/topics", "", object},
		{"POST", "/topics/t/partitions/0/batches", "", `{"records":[{"value":` + object + `}]}`},
		{"POST", "/topics/t/partitions/0/batches", ndjson, `{"value":` + object + `}`},
		{"POST", "/topics/t/partitions/0/batches", binary, string(b.Build().Bytes)},
		{"POST", "/topics/t/records", "", object},
		{"POST", "/topics/t/records", contentTypeForm, object},
		{"POST", "/transactions", "", `{"commits":[` + object + `]}`},
	} {
		headers := []string{"Content-Type: application/json"}
		if tc.contentType != "" {
			headers[0] = tc.contentType
		}

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := e.do(tc.method, tc.path, tc.body, headers...)
		runtime.ReadMemStats(&after)
		if got.status/100 != 4 {
			t.Errorf("%s, %s: status = %d, want 4xx", tc.path, headers[0], got.status)
		}

		times := (after.TotalAlloc - before.TotalAlloc) / uint64(len(tc.body))
		t.Logf("%s, %s: %d times its length", tc.path, headers[0], times)
		if times > 18 { // package jsontext alone would need more than 30
			t.Errorf("%s, %s: allocated %d times the body's length, want at most 18", tc.path, headers[0], times)
		}
	}
}

// A header takes little memory, however often the query names it or the request repeats it.
func TestRepeatedHeaderTakesLittleMemory(t *testing.T) {
	e := newBoltEnv(t)
	e.do("PUT", "/topics/t", "").wantStatus(201)
	for status, fields := range map[int][]string{
		200: {"X: \xff" + strings.Repeat("a", 7500)},
		422: slices.Repeat([]string{"X: "}, 490), // net/http takes up to 500
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		e.do("POST", "/topics/t/records?headers="+strings.Repeat("x,", 3500)+"x", "v", fields...).wantStatus(status)
		runtime.ReadMemStats(&after)
		if n := after.TotalAlloc - before.TotalAlloc; n > 8<<20 {
			t.Errorf("%d fields: allocated %d MiB, want at most 8", len(fields), n>>20)
		}
	}
}

// A duplicate name is found among very many fields. Such a value is stored as text rather than as JSON.
func TestDuplicateNameAmongManyFields(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.do("PUT", "/topics/t", "").wantStatus(201)
	object := objectWithFields(20_000)

	const path = "/topics/t/partitions/0/batches"
	e.doJSON("POST", path, `{"records":[{"value":`+object+`}]}`).wantStatus(200)
	e.doJSON("POST", path, `{"records":[{"value":`+object[:len(object)-1]+`,"a":2}}]}`).wantStatus(200)
	e.doJSON("POST", path, `{"records":[{"value":`+object+`}],"records":[{"value":1}]}`).wantStatus(400)
	e.doJSON("POST", "/topics/t/records", object).wantStatus(200)
	e.doJSON("POST", "/topics/t/records", object[:len(object)-1]+`,"a":2}`).wantStatus(200)

	for i, r := range e.readRecords("/topics/t/partitions/0").Records {
		if doubled := i%2 == 1; (r.ValueText != nil) != doubled {
			t.Errorf("record %d: stored as text = %t, want %t", i, r.ValueText != nil, doubled)
		}
	}
}

// The check for duplicate names agrees with package jsontext on random values.
func TestDuplicateNamesAgreeWithJSONText(t *testing.T) {
	t.Parallel()
	names := []string{`"a":`, `"a" : `, `"\u0061":`, `"b":`, `"":`, `"\"":`, `"\\":`}
	plain := []string{`"a"`, `"}\"{"`, `1`}
	doubled, valid := 0, 0

	r := rand.New(rand.NewPCG(1, 2))
	var value func(depth int) string
	value = func(depth int) string {
		if depth == 0 || r.IntN(4) == 0 {
			return plain[r.IntN(len(plain))]
		}
		var all []string
		for range r.IntN(4) {
			all = append(all, names[r.IntN(len(names))]+value(depth-1))
		}
		if r.IntN(3) == 0 {
			return `[` + value(depth-1) + `, ` + value(depth-1) + `]`
		}
		return `{` + strings.Join(all, ` ,`) + `}`
	}

	for range 20_000 {
		text := []byte(value(4))
		if !jsontext.Value(text).IsValid(jsontext.AllowDuplicateNames(true)) {
			t.Fatalf("the generated text is not valid JSON: %s", text)
		}

		want := !jsontext.Value(text).IsValid()
		if want {
			doubled++
		} else {
			valid++
		}
		if got := server.HasDuplicateFieldNames(text); got != want {
			t.Fatalf("HasDuplicateFieldNames(%s) = %t, want %t", text, got, want)
		}
	}
	if doubled < 1000 || valid < 1000 {
		t.Errorf("generated %d values with duplicate names and %d without, want at least 1000 of each", doubled, valid)
	}
}

// A response does not repeat names that are as long as the body. Otherwise a few requests could use up the memory, and
// a compressed body costs the client almost nothing.
func TestLongNamesAreCutOff(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.do("PUT", "/topics/t", "").wantStatus(201)

	long := strings.Repeat("\x7f", 1<<20)
	const batches, transactions = "/topics/t/partitions/0/batches", "/transactions"
	for _, tc := range []struct{ path, body string }{
		{batches, `{"LONG":1}`},
		{batches, `{"records":[{"LONG":1}]}`},
		{batches, `{"records":[{"value":{"LONG":x}}]}`},
		{batches, `{"records":[{"value":{"LONG":1,"LONG":1}}]}`},
		{"/topics/t/records", `{"LONG":x}`},
		{"/topics", `{"name":"u","LONG":1}`},
		{"/topics", `{"LONG":null}`},
		{"/snapshots", `{"topic":"LONG","partition":0}`},
		{transactions, `{"appends":[{"topic":"LONG","partition":0,"records":[{"value":1}]}]}`},
		{transactions, `{"commits":[{"topic":"LONG","consumer":"c","partition":0,"nextOffset":0,"generation":1}]}`},
		{transactions, `{"commits":[{"topic":"t","consumer":"LONG","partition":0,"nextOffset":0,"generation":1}]}`},
	} {
		headers := []string{"Content-Type: application/json"}
		if tc.path == transactions {
			headers = append(headers, "Idempotency-Key: k")
		}
		got := e.do("POST", tc.path, strings.ReplaceAll(tc.body, "LONG", long), headers...)
		if got.status/100 != 4 || len(got.body) > 16<<10 {
			t.Errorf("%s %s: got status %d with %d bytes, want 4xx with at most 16 KiB",
				tc.path, tc.body, got.status, len(got.body))
		}
	}
}
