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
	p := e.topic("t")
	e.json("POST", "/producers", "").is(201)
	const first = `{"pid":0,"epoch":0,"baseSeq":0,"expectedOffset":0,"records":[{"value":1}]}`
	e.json("POST", p+"/batches", first).is(200)
	if got := as[openapi.AppendResponse](e.json("POST", p+"/batches", first).is(200)); !got.Duplicate {
		t.Errorf("a repeat of a conditional append: %+v", got)
	}
	if got := e.do("POST", p+"/batches?pid=0&epoch=0&baseSeq=1&expectedOffset=0", "x", "Content-Type: text/plain").problem("offset-mismatch"); *got.NextOffset != 1 {
		t.Errorf("%+v", got)
	}

	e.do("POST", p+"/batches?expectedOffset=1", "{\"value\":2}\n", "Content-Type: application/x-ndjson", key17).is(200)
	e.do("POST", p+"/batches?expectedOffset=1", "{\"value\":2}\n", "Content-Type: application/x-ndjson", key17).is(200)
	e.json("POST", p+"/batches", `{"expectedOffset":2,"records":[{"value":1}]}`).problem("idempotence-required")
	e.json("POST", p+"/batches?expectedOffset=2", `{"expectedOffset":3,"records":[{"value":1}]}`, key17).problem(malformed)
}

func TestTransaction(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.json("PUT", "/topics/a", `{"partitions":2}`).is(201)
	b := e.topic("b")
	e.json("POST", "/producers", "").is(201)
	body := `{"pid":0,"epoch":0,"appends":[` + txAppend("b", 0, `"baseSeq":0,`) + `,` + txAppend("a", 1,
		`"baseSeq":0,"expectedOffset":0,`) + `]}`
	first := as[openapi.TransactionResponse](e.json("POST", "/transactions", body).is(200))
	if first.Duplicate || len(first.Appends) != 2 || first.Appends[0].Topic != "b" || *first.Appends[1].NextSeq != 1 {
		t.Errorf("%+v", first)
	}

	again := as[openapi.TransactionResponse](e.json("POST", "/transactions", body).is(200))
	first.Duplicate, first.Appends[0].Duplicate, first.Appends[1].Duplicate = true, true, true
	if d := cmp.Diff(first, again); d != "" {
		t.Error(d)
	}

	// One part was stored before, the other is new.
	torn := e.json("POST", "/transactions",
		`{"pid":0,"epoch":0,"appends":[`+txAppend("a", 0, `"baseSeq":0,`)+`,`+txAppend("b", 0, `"baseSeq":0,`)+`]}`).problem("sequence-overlap")
	if pointers(torn)[0] != "/appends/1" {
		t.Errorf("%+v", torn)
	}

	ahead := e.json("POST", "/transactions", `{"pid":0,"epoch":0,"appends":[`+txAppend("b", 0, `"baseSeq":2,`)+`]}`).problem("out-of-order-sequence")
	if pointers(ahead)[0] != "/appends/0" {
		t.Errorf("%+v", ahead)
	}
	if n := len(e.records(b).Records) + len(e.records("/topics/a/partitions/0").Records); n != 1 {
		t.Errorf("%d records", n)
	}
}

func TestTransactionWithKey(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.json("PUT", "/topics/a", `{"partitions":2}`).is(201)
	e.topic("b")
	body := `{"appends":[` + txAppend("b", 0, "") + `,` + txAppend("a", 1, "") + `,` + txAppend("a", 0, "") + `]}`
	e.json("POST", "/transactions", body, key17).is(200)
	if got := as[openapi.TransactionResponse](e.json("POST", "/transactions", body, key17).is(200)); !got.Duplicate ||
		got.Appends[1].Partition != 1 || got.Appends[0].KeyExpiresAt == nil {
		t.Errorf("%+v", got)
	}
	if got := as[openapi.KeyResponse](e.get("/topics/a/keys/order-17").is(200)); got.Partition != 1 {
		t.Errorf("%+v", got)
	}

	e.json("POST", "/transactions", `{"appends":[`+txAppend("b", 0, "")+`]}`, key17).problem("key-reused")
	e.do("POST", "/topics/a/records", "x", form, key17).problem("key-reused")
}

func TestBadTransactions(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.topic("a")
	e.json("POST", "/producers", "").is(201)

	good := txAppend("a", 0, `"baseSeq":0,`)
	commit := func(members string) string { return `{"commits":[{"topic":"a","consumer":"c",` + members + `}]}` }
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
		got := e.json("POST", "/transactions", tc.body).problem(tc.code)
		if len(got.Errors) == 0 || got.Errors[0].Pointer != tc.pointer {
			t.Errorf("%s: %+v, want %s", tc.body, got.Errors, tc.pointer)
		}
	}

	e.json("POST", "/transactions", `{"pid":0,"epoch":0,"appends":[`+good+`]}`, key17).problem(malformed)
	for _, many := range []string{
		`"appends":[` + strings.Repeat(good+",", 100) + good, // each beyond the limit is a waste of memory
		`"commits":[` + strings.Repeat(`{"topic":"a","consumer":"c","partition":0,"nextOffset":0,"generation":1},`, 1000) + `"never read"`,
	} {
		e.unchecked().json("POST", "/transactions", `{"pid":0,"epoch":0,`+many+`]}`).problem(invalid)
	}

	e.do("POST", "/transactions", `{}`, form).problem("unsupported-media-type")
	if n := len(e.records("/topics/a/partitions/0").Records); n != 0 {
		t.Errorf("%d records are stored", n)
	}
}

func TestScopesOfTransactions(t *testing.T) {
	t.Parallel()
	l := newLockedEnvOver(t, openBolt(t, t.TempDir()), access.Options{})
	l.topic("in")
	l.topic("out")
	in, out := l.token(t, "in", "consume", "in"), l.token(t, "out", "produce", "out")
	appends := `"appends":[` + txAppend("out", 0, "") + `]`
	commits := `"commits":[{"topic":"in","consumer":"c","partition":0,"nextOffset":0,"generation":1}]`
	l.json("POST", "/transactions", `{`+appends+`}`, out, key17).is(200)
	l.json("POST", "/transactions", `{`+appends+`,`+commits+`}`, out, key17).problem("forbidden")
	l.json("POST", "/transactions", `{`+appends+`,`+commits+`}`, in, key17).problem("forbidden")
	l.json("POST", "/transactions", `{`+commits+`}`, in).problem("unknown-consumer")
}
