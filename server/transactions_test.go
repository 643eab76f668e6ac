package server_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
)

func TestExpectedOffset(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	e.doJSON("POST", "/producers", "").wantStatus(201)
	const first = `{"pid":0,"epoch":0,"baseSeq":0,"expectedOffset":0,"records":[{"value":1}]}`
	e.doJSON("POST", p+"/batches", first).wantStatus(200)
	if got := decodeBody[openapi.AppendResponse](e.doJSON("POST", p+"/batches", first).wantStatus(200)); !got.Duplicate {
		t.Errorf("retry of a conditional append = %+v, want a duplicate", got)
	}

	got := e.do("POST", p+"/batches?pid=0&epoch=0&baseSeq=1&expectedOffset=0", "x", "Content-Type: text/plain").
		wantProblem("offset-mismatch")
	if *got.NextOffset != 1 {
		t.Errorf("NextOffset = %d, want 1", *got.NextOffset)
	}

	e.do("POST", p+"/batches?expectedOffset=1", "{\"value\":2}\n", "Content-Type: application/x-ndjson", orderKeyHeader).
		wantStatus(200)
	e.do("POST", p+"/batches?expectedOffset=1", "{\"value\":2}\n", "Content-Type: application/x-ndjson", orderKeyHeader).
		wantStatus(200)
	e.doJSON("POST", p+"/batches", `{"expectedOffset":2,"records":[{"value":1}]}`).wantProblem("idempotence-required")
	e.doJSON("POST", p+"/batches?expectedOffset=2", `{"expectedOffset":3,"records":[{"value":1}]}`, orderKeyHeader).
		wantProblem(malformed)
}

func TestTransaction(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.doJSON("PUT", "/topics/a", `{"partitions":2}`).wantStatus(201)
	b := e.createTopic("b")
	e.doJSON("POST", "/producers", "").wantStatus(201)
	body := `{"pid":0,"epoch":0,"appends":[` + txAppend("b", 0, `"baseSeq":0,`) + `,` +
		txAppend("a", 1, `"baseSeq":0,"expectedOffset":0,`) + `]}`
	first := decodeBody[openapi.TransactionResponse](e.doJSON("POST", "/transactions", body).wantStatus(200))
	if first.Duplicate {
		t.Error("first.Duplicate = true, want false")
	}
	if len(first.Appends) != 2 {
		t.Fatalf("len(first.Appends) = %d, want 2", len(first.Appends))
	}
	if first.Appends[0].Topic != "b" {
		t.Errorf("first.Appends[0].Topic = %q, want %q", first.Appends[0].Topic, "b")
	}
	if *first.Appends[1].NextSeq != 1 {
		t.Errorf("first.Appends[1].NextSeq = %d, want 1", *first.Appends[1].NextSeq)
	}

	again := decodeBody[openapi.TransactionResponse](e.doJSON("POST", "/transactions", body).wantStatus(200))
	first.Duplicate, first.Appends[0].Duplicate, first.Appends[1].Duplicate = true, true, true
	if d := cmp.Diff(first, again); d != "" {
		t.Errorf("retry (-want +got):\n%s", d)
	}

	// One part was stored before, the other is new.
	torn := e.doJSON("POST", "/transactions",
		`{"pid":0,"epoch":0,"appends":[`+txAppend("a", 0, `"baseSeq":0,`)+`,`+txAppend("b", 0, `"baseSeq":0,`)+`]}`).
		wantProblem("sequence-overlap")
	if errorPointers(torn)[0] != "/appends/1" {
		t.Errorf("error pointers = %q, want /appends/1 first", errorPointers(torn))
	}

	ahead := e.doJSON("POST", "/transactions", `{"pid":0,"epoch":0,"appends":[`+txAppend("b", 0, `"baseSeq":2,`)+`]}`).
		wantProblem("out-of-order-sequence")
	if errorPointers(ahead)[0] != "/appends/0" {
		t.Errorf("error pointers = %q, want /appends/0 first", errorPointers(ahead))
	}
	if n := len(e.readRecords(b).Records) + len(e.readRecords("/topics/a/partitions/0").Records); n != 1 {
		t.Errorf("got %d records, want 1", n)
	}
}

func TestTransactionWithKey(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.doJSON("PUT", "/topics/a", `{"partitions":2}`).wantStatus(201)
	e.createTopic("b")
	body := `{"appends":[` + txAppend("b", 0, "") + `,` + txAppend("a", 1, "") + `,` + txAppend("a", 0, "") + `]}`
	e.doJSON("POST", "/transactions", body, orderKeyHeader).wantStatus(200)
	got := decodeBody[openapi.TransactionResponse](
		e.doJSON("POST", "/transactions", body, orderKeyHeader).wantStatus(200))
	if !got.Duplicate || got.Appends[1].Partition != 1 || got.Appends[0].KeyExpiresAt == nil {
		t.Errorf("retry = %+v, want a duplicate with a key expiry, and its second append in partition 1", got)
	}
	if got := decodeBody[openapi.KeyResponse](e.get("/topics/a/keys/order-17").wantStatus(200)); got.Partition != 1 {
		t.Errorf("the key's partition = %d, want 1", got.Partition)
	}

	e.doJSON("POST", "/transactions", `{"appends":[`+txAppend("b", 0, "")+`]}`, orderKeyHeader).
		wantProblem("key-reused")
	e.do("POST", "/topics/a/records", "x", contentTypeForm, orderKeyHeader).wantProblem("key-reused")
}

func TestBadTransactions(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.createTopic("a")
	e.doJSON("POST", "/producers", "").wantStatus(201)

	good := txAppend("a", 0, `"baseSeq":0,`)
	commit := func(fields string) string { return `{"commits":[{"topic":"a","consumer":"c",` + fields + `}]}` }
	for _, tc := range []struct{ body, code, pointer string }{
		{`{}`, invalid, "/appends"},
		{`{"appends":[],"commits":[]}`, invalid, "/appends"},
		{`{"appends":{}}`, malformed, "/appends"},
		{`{"appends":[` + txAppend("a", 0, "") + `]}`, "idempotence-required", "/appends/0"},
		{`{"appends":[` + good + `]}`, malformed, "/pid"},
		{`{"pid":0,"epoch":0,"appends":[` + txAppend("a", 0, "") + `]}`, malformed, "/appends/0/baseSeq"},
		{`{"pid":0,"epoch":0,"appends":[` + good + `,` + good + `]}`, invalid, "/appends/1"},
		{
			`{"pid":0,"epoch":0,"appends":[` + good + `,` + txAppend("none", 0, `"baseSeq":0,`) + `]}`, "unknown-topic",
			"/appends/1",
		},
		{`{"pid":0,"epoch":0,"appends":[` + txAppend("a", 1, `"baseSeq":0,`) + `]}`, "unknown-partition", "/appends/0"},
		{`{"pid":0,"epoch":0,"appends":[{"partition":0,"records":[{"value":1}]}]}`, malformed, "/appends/0/topic"},
		{`{"pid":0,"epoch":0,"appends":[{"topic":"a","records":[{"value":1}]}]}`, malformed, "/appends/0/partition"},
		{`{"pid":0,"epoch":0,"appends":[{"topic":"a","partition":0,"baseSeq":0}]}`, malformed, "/appends/0/records"},
		{`{"pid":0,"epoch":0,"appends":[{"topic":"a","partition":0,"baseSeq":0,"records":[]}]}`, invalid, "/appends/0/records"},
		{`{"pid":0,"epoch":0,"appends":[` + good + `],"isolation":1}`, malformed, "/isolation"},
		{
			`{"pid":0,"epoch":0,"appends":[{"topic":"a","partition":0,"baseSeq":0,"records":[{}]}]}`, malformed,
			"/appends/0/records/0",
		},
		{commit(`"partition":0,"nextOffset":0`), malformed, "/commits/0/generation"},
		{commit(`"partition":0,"nextOffset":0,"generation":0`), invalid, "/commits/0/generation"},
		{commit(`"partition":0,"nextOffset":0,"generation":1`), "unknown-consumer", "/commits/0"},
		{commit(`"partition":0,"generation":1`), malformed, "/commits/0/nextOffset"},
		{
			`{"commits":[` + strings.Repeat(`{"topic":"a","consumer":"c","partition":0,"nextOffset":0,"generation":1},`,
				1) + `{"topic":"a","consumer":"c","partition":0,"nextOffset":0,"generation":1}]}`, invalid, "/commits/1",
		},
	} {
		got := e.doJSON("POST", "/transactions", tc.body).wantProblem(tc.code)
		if len(got.Errors) == 0 || got.Errors[0].Pointer != tc.pointer {
			t.Errorf("%s: errors = %+v, want %s first", tc.body, got.Errors, tc.pointer)
		}
	}

	e.doJSON("POST", "/transactions", `{"pid":0,"epoch":0,"appends":[`+good+`]}`, orderKeyHeader).wantProblem(malformed)
	for _, many := range []string{
		`"appends":[` + strings.Repeat(good+",", 100) + good, // decoding more than the limit would waste memory
		`"commits":[` + strings.Repeat(`{"topic":"a","consumer":"c","partition":0,"nextOffset":0,"generation":1},`, 1000) + `"never read"`,
	} {
		e.unchecked().doJSON("POST", "/transactions", `{"pid":0,"epoch":0,`+many+`]}`).wantProblem(invalid)
	}

	e.do("POST", "/transactions", `{}`, contentTypeForm).wantProblem("unsupported-media-type")
	if n := len(e.readRecords("/topics/a/partitions/0").Records); n != 0 {
		t.Errorf("got %d records, want 0", n)
	}
}

func TestScopesOfTransactions(t *testing.T) {
	t.Parallel()
	l := newAuthEnvWithStore(t, openBolt(t, t.TempDir()), access.Options{})
	l.createTopic("in")
	l.createTopic("out")
	in, out := l.token(t, "in", "consume", "in"), l.token(t, "out", "produce", "out")
	appends := `"appends":[` + txAppend("out", 0, "") + `]`
	commits := `"commits":[{"topic":"in","consumer":"c","partition":0,"nextOffset":0,"generation":1}]`
	l.doJSON("POST", "/transactions", `{`+appends+`}`, out, orderKeyHeader).wantStatus(200)
	l.doJSON("POST", "/transactions", `{`+appends+`,`+commits+`}`, out, orderKeyHeader).wantProblem("forbidden")
	l.doJSON("POST", "/transactions", `{`+appends+`,`+commits+`}`, in, orderKeyHeader).wantProblem("forbidden")
	l.doJSON("POST", "/transactions", `{`+commits+`}`, in).wantProblem("unknown-consumer")
}
