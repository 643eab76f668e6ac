package server_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
)

func TestIdempotencyKey(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.doJSON("PUT", "/topics/t", `{"partitions":4,"requireIdempotence":true}`).wantStatus(201)
	e.do("POST", "/topics/t/records", "x", contentTypeForm).wantProblem("idempotence-required")

	first := decodeBody[openapi.AppendRecordResponse](e.do("POST", "/topics/t/records", "x", contentTypeForm,
		orderKeyHeader).wantStatus(200))
	if first.Duplicate || first.KeyExpiresAt == nil {
		t.Errorf("first append = %+v, want no duplicate, and an expiry for the key", first)
	}

	// A retry gets the first response, whatever its partition and format.
	e.doJSON("PATCH", "/topics/t", `{"partitions":7,"idempotencyMs":1}`).wantStatus(200)
	other := (first.Partition + 1) % 4
	again := e.do("POST", "/topics/t/records?partition="+decimal(int64(other)), "x", contentTypeForm,
		`Idempotency-Key: "order-17"`).wantStatus(200)
	got := decodeBody[openapi.AppendRecordResponse](again)
	if !got.Duplicate {
		t.Error("retry: Duplicate = false, want true")
	}
	if got.Partition != first.Partition {
		t.Errorf("retry: Partition = %v, want %v", got.Partition, first.Partition)
	}
	if *got.Offset != 0 {
		t.Errorf("retry: Offset = %d, want 0", *got.Offset)
	}
	if *got.KeyExpiresAt != *first.KeyExpiresAt {
		t.Errorf("retry: KeyExpiresAt = %v, want %v", *got.KeyExpiresAt, *first.KeyExpiresAt)
	}
	if got := again.header.Get("Idempotent-Replayed"); got != "true" {
		t.Errorf("Idempotent-Replayed = %q, want true", got)
	}

	batches := "/topics/t/partitions/" + decimal(int64(other)) + "/batches"
	asBatch := decodeBody[openapi.AppendResponse](e.doJSON("POST", batches, `{"records":[{"valueText":"x"}]}`,
		orderKeyHeader).wantStatus(200))
	if !asBatch.Duplicate || asBatch.Partition != first.Partition || *asBatch.KeyExpiresAt != *first.KeyExpiresAt {
		t.Errorf("retry as a batch = %+v, want a duplicate with the partition and key expiry of %+v", asBatch, first)
	}

	reused := e.do("POST", "/topics/t/records", "y", contentTypeForm, orderKeyHeader).wantProblem("key-reused")
	if *reused.Partition != first.Partition {
		t.Errorf("reused.Partition = %v, want %v", *reused.Partition, first.Partition)
	}
	if *reused.OriginalOffset != 0 {
		t.Errorf("reused.OriginalOffset = %d, want 0", *reused.OriginalOffset)
	}

	found := decodeBody[openapi.KeyResponse](e.get("/topics/t/keys/order-17").wantStatus(200))
	if !found.Duplicate {
		t.Error("found.Duplicate = false, want true")
	}
	if *found.Offset != 0 {
		t.Errorf("found.Offset = %d, want 0", *found.Offset)
	}
	if *found.BaseOffset != 0 {
		t.Errorf("found.BaseOffset = %d, want 0", *found.BaseOffset)
	}
	if found.Partition != first.Partition {
		t.Errorf("found.Partition = %v, want %v", found.Partition, first.Partition)
	}

	e.get("/topics/t/keys/order-18").wantProblem("unknown-key")
	e.doJSON("PATCH", "/topics/t", `{"idempotencyMs":null}`).wantStatus(200)
	e.do("POST", "/topics/t/records", "s", contentTypeForm, "Idempotency-Key: a/b").wantStatus(200)
	e.get("/topics/t/keys/a%2Fb").wantStatus(200)
}

// After a refusal, the same key may be tried again.
func TestRefusalDoesNotUseUpTheKey(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.do("POST", "/topics/t/records", "x", contentTypeForm, orderKeyHeader).wantProblem("unknown-topic")
	p := e.createTopic("t")
	e.do("POST", "/topics/t/records", strings.Repeat("x", 1<<20+1), contentTypeForm, orderKeyHeader).
		wantProblem("too-large")
	e.doJSON("POST", p+"/batches", `{"records":[{"value":1},{"value":2}]}`, orderKeyHeader).wantStatus(200)
	got := decodeBody[openapi.KeyResponse](e.get("/topics/t/keys/order-17").wantStatus(200))
	if got.Offset != nil {
		t.Errorf("Offset = %v, want nil", *got.Offset)
	}
	if *got.LastOffset != 1 {
		t.Errorf("LastOffset = %d, want 1", *got.LastOffset)
	}

	// A repeat that cannot say where its records begin has no single offset, but the first one.
	e.do("POST", "/topics/t/records", "x", contentTypeForm, orderKeyHeader).wantProblem("key-reused")
}

func TestConcurrentAppendsWithOneKeyStoreOnce(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")

	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			a := e.do("POST", "/topics/t/records", `{"order":17}`, contentTypeForm, orderKeyHeader)
			if a.status != 200 {
				t.Errorf("status = %d, want 200: %s", a.status, a.body)
			}
		})
	}

	all.Wait()
	if n := len(e.readRecords(p).Records); n != 1 {
		t.Errorf("got %d records, want 1", n)
	}
}

func TestBadKeys(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")

	for _, key := range []string{`""`, strings.Repeat("k", 256)} {
		for _, path := range []string{"/topics/t/records", p + "/batches"} {
			got := e.do("POST", path, "x", "Content-Type: text/plain", "Idempotency-Key: "+key).wantProblem(malformed)
			if errorPointers(got)[0] != "/Idempotency-Key" {
				t.Errorf("key %q: got %+v, want an error at /Idempotency-Key", key, got)
			}
		}
	}

	e.do("POST", "/topics/t/records", "x", contentTypeForm, orderKeyHeader, orderKeyHeader).wantProblem(malformed)
	e.do("POST", "/topics/t/records", "x", contentTypeForm, "Idempotency-Key: "+strings.Repeat("k", 255)).
		wantStatus(200)
	e.get(p+"/records", `Idempotency-Key: ""`).wantStatus(200) // it appends nothing
}

func TestIdempotencyKeyFromWebhookRequests(t *testing.T) {
	t.Parallel()
	l := newAuthEnvWithStore(t, openBolt(t, t.TempDir()), access.Options{})
	l.createTopic("hooks")
	token := strings.TrimPrefix(l.token(t, "github", "produce", "hooks"), "Authorization: Bearer ")

	basic := "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("x:"+token))
	post := func(query, body string, headers ...string) *response {
		return l.doJSON("POST", "/topics/hooks/records"+query, body, append(headers, basic)...)
	}

	const delivery = "?idempotencyKeyFrom=header:x-github-delivery&headers=x-github-event&unchecked=true"
	post(delivery, `{"try":1}`, "X-GitHub-Delivery: 72d3", "X-GitHub-Event: push", orderKeyHeader).wantStatus(200)
	got := decodeBody[openapi.AppendRecordResponse](
		post(delivery, `{"try":2}`, "X-GitHub-Delivery: 72d3").wantStatus(200))
	if !got.Duplicate {
		t.Errorf("redelivery = %+v, want a duplicate", got)
	}

	for _, tc := range []struct {
		from, body string
		duplicate  bool
	}{
		{"body:/id", `{"a":{"id":0},"id":"evt_1","try":1}`, false},
		{"body:/id", `{"try":2,"id":"evt_1"}`, true},
		{"body:/events/1/id", `{"events":[{"id":1},{"id":123456789012345678901}]}`, false},
		{"body:/a~1b", `{"a/b":123456789012345678901}`, true},
	} {
		got := decodeBody[openapi.AppendRecordResponse](post("?unchecked=true&idempotencyKeyFrom="+tc.from, tc.body).wantStatus(200))
		if got.Duplicate != tc.duplicate {
			t.Errorf("%s of %s: Duplicate = %t, want %t", tc.from, tc.body, got.Duplicate, tc.duplicate)
		}
	}

	for _, tc := range [][2]string{
		{"body:/id", `{}`},
		{"body:/id", `[]`},
		{"body:/id/x", `{"id":"x"}`},
		{"body:/id", `{"id":1.5}`},
		{"body:/id", `{"id":null}`},
		{"body:/1", `["a"]`},
		{"body:id", `{"id":1}`},
		{"header:x-none", `{}`},
		{"header:", `{}`},
		{"query:id", `{}`},
	} {
		post("?idempotencyKeyFrom="+tc[0], tc[1]).wantProblem(malformed)
	}

	// Only /records accepts a token as a Basic password, and only it sends a Basic challenge.
	for path, asks := range map[string]bool{"/topics/hooks/records": true, "/topics/hooks/partitions/0/batches": false} {
		got := l.doJSON("POST", path, oneRecordBatch).wantStatus(401).header.Get("WWW-Authenticate")
		if strings.Contains(got, "Basic realm=") != asks {
			t.Errorf("%s: WWW-Authenticate = %q, want a Basic challenge: %t", path, got, asks)
		}
	}

	l.doJSON("POST", "/topics/hooks/partitions/0/batches", oneRecordBatch, basic).wantProblem("unauthenticated")
	l.get("/topics/hooks/keys/72d3", "Authorization: Bearer "+token).wantStatus(200)
	l.get("/topics/hooks/keys/72d3", l.root).wantProblem("unknown-key") // keys belong to principals
}

func TestSequenceDecidesBesideIdempotencyKey(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	e.do("POST", "/producers", "").wantStatus(201)
	for _, seq := range []int{0, 1, 1} {
		e.do("POST", fmt.Sprintf("%s/batches?pid=0&epoch=0&baseSeq=%d", p, seq), "paid", contentTypeForm, orderKeyHeader).
			wantStatus(200)
	}

	e.wantValues(p, "paid", "paid")
	e.get("/topics/t/keys/order-17").wantProblem("unknown-key")
}
