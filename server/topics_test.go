package server_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oncelog/oncelog/openapi"
)

func TestTopicLifecycle(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	created := e.doJSON("POST", "/topics", `{"name":"orders","partitions":3,"retentionMs":-1,"retentionBytes":5}`).
		wantStatus(201)
	tag := created.header.Get("Etag")
	topic := decodeBody[openapi.Topic](created)
	if created.header.Get("Location") != "/topics/orders" || tag != `"`+topic.ID+`-1"` {
		t.Errorf("got Location %q and ETag %q, want /topics/orders and version 1 of %s",
			created.header.Get("Location"), tag, topic.ID)
	}

	want := openapi.Topic{
		Name: "orders", ID: topic.ID, Partitions: 3, Version: 1, CreatedAt: topic.CreatedAt,
		TopicSettings: openapi.TopicSettings{
			RetentionMs: -1, RetentionBytes: 5, SegmentBytes: 64 << 20, SegmentMs: topic.SegmentMs,
			MaxBatchBytes: 1 << 20, ProducerExpiryMs: 7 * 86400 * 1000, MaxProducers: topic.MaxProducers,
			IdempotencyMs: 7 * 86400 * 1000,
		},
	}
	if d := cmp.Diff(want, topic); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}

	read := e.get("/topics/orders").wantStatus(200)
	if string(read.body) != string(created.body) || read.header.Get("Etag") != tag {
		t.Errorf("GET = %s with ETag %s, want %s with %s", read.body, read.header.Get("Etag"), created.body, tag)
	}
	e.get("/topics/orders", "If-None-Match: "+tag).wantStatus(304)
	e.doJSON("POST", "/topics", `{"name":"orders"}`).wantProblem("topic-exists")

	confirmed := e.doJSON("PUT", "/topics/orders", `{"partitions":3,"retentionBytes":5}`).wantStatus(200)
	if string(confirmed.body) != string(created.body) {
		t.Errorf("PUT with the same settings = %s, want %s", confirmed.body, created.body)
	}
	e.doJSON("PUT", "/topics/orders", `{"partitions":3}`).wantProblem("topic-exists")
	e.doJSON("PUT", "/topics/orders", `{"partitions":2,"retentionBytes":5}`).wantProblem("topic-exists")

	patched := e.do("PATCH", "/topics/orders", `{"partitions":4,"retentionBytes":null,"requireIdempotence":true}`,
		"Content-Type: application/merge-patch+json").wantStatus(200)
	got := decodeBody[openapi.Topic](patched)
	if got.Partitions != 4 {
		t.Errorf("after PATCH: Partitions = %d, want 4", got.Partitions)
	}
	if got.RetentionBytes != -1 {
		t.Errorf("after PATCH: RetentionBytes = %v, want %v", got.RetentionBytes, -1)
	}
	if !got.RequireIdempotence {
		t.Error("after PATCH: RequireIdempotence = false, want true")
	}
	if got.Version != 2 {
		t.Errorf("after PATCH: Version = %d, want 2", got.Version)
	}

	if patched.header.Get("Etag") == tag {
		t.Errorf("ETag = %s after PATCH, want a new one", tag)
	}

	refused := e.doJSON("PATCH", "/topics/orders", `{"partitions":3}`).wantProblem("invalid-argument")
	if d := cmp.Diff(at("/partitions"), errorPointers(refused)); d != "" {
		t.Errorf("error pointers (-want +got):\n%s", d)
	}
	e.doJSON("PATCH", "/topics/orders", `{"partitions":null}`).wantProblem("invalid-argument")
	a := e.do("PATCH", "/topics/orders", `{}`, "Content-Type: text/plain")
	if got := a.header.Get("Accept-Patch"); got != "application/json, application/merge-patch+json" {
		t.Errorf("Accept-Patch = %q, want JSON and JSON merge patch", got)
	}

	reset := `{"retentionMs":null,"retentionBytes":null,"segmentBytes":null,"segmentMs":null,"maxBatchBytes":null,"producerExpiryMs":null,"maxProducers":null,"idempotencyMs":null,"requireIdempotence":null}`
	e.doJSON("PATCH", "/topics/orders",
		`{"retentionMs":1,"retentionBytes":1,"segmentBytes":2000,"segmentMs":1,"maxBatchBytes":1,"producerExpiryMs":1,"maxProducers":1,"idempotencyMs":1,"requireIdempotence":true}`).wantStatus(200)
	after := decodeBody[openapi.Topic](e.doJSON("PATCH", "/topics/orders", reset).wantStatus(200))
	want.Partitions, want.RetentionBytes, want.Version = 4, -1, 4
	if d := cmp.Diff(want, after); d != "" {
		t.Errorf("reset by nulls (-want +got):\n%s", d)
	}

	e.do("DELETE", "/topics/orders", "").wantStatus(204)
	e.get("/topics/orders").wantProblem("unknown-topic")
	e.do("DELETE", "/topics/orders", "").wantProblem("unknown-topic")
	if again := decodeBody[openapi.Topic](e.doJSON("PUT", "/topics/orders", `{}`).wantStatus(201)); again.ID == topic.ID {
		t.Errorf("the recreated topic has the old id %s, want a new one", again.ID)
	}
}

func TestIfMatch(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	tag := e.doJSON("PUT", "/topics/t", `{}`).wantStatus(201).header.Get("Etag")
	for _, stale := range []string{`"x"`, "W/" + tag, strings.Trim(tag, `"`)} {
		h := "If-Match: " + stale
		e.doJSON("PATCH", "/topics/t", `{"retentionMs":1}`, h).wantProblem("version-mismatch")
		e.doJSON("PUT", "/topics/t", `{}`, h).wantProblem("version-mismatch")
		e.do("DELETE", "/topics/t", "", h).wantProblem("version-mismatch")
	}

	e.doJSON("PUT", "/topics/u", `{}`, "If-Match: *").wantProblem("version-mismatch")
	e.doJSON("PUT", "/topics/t", `{}`, `If-Match: "x", `+tag).wantStatus(200)
	next := e.doJSON("PATCH", "/topics/t", `{"retentionMs":1}`, "If-Match: "+tag).wantStatus(200).header.Get("Etag")
	e.doJSON("PATCH", "/topics/t", `{"retentionMs":2}`, "If-Match: "+tag).wantProblem("version-mismatch")
	e.do("DELETE", "/topics/t", "", "If-Match: "+tag).wantProblem("version-mismatch")
	e.do("DELETE", "/topics/t", "", "If-Match: "+next).wantStatus(204)
}

// Of many concurrent changes with the same If-Match, exactly one succeeds.
func TestIfMatchRace(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	tag := e.doJSON("PUT", "/topics/t", `{}`).wantStatus(201).header.Get("Etag")

	statuses := make([]int, 8)
	var wg sync.WaitGroup
	for i := range statuses {
		wg.Go(func() {
			if i%2 == 0 {
				statuses[i] = e.do("DELETE", "/topics/t", "", "If-Match: "+tag).status
			} else {
				statuses[i] = e.doJSON("PATCH", "/topics/t", fmt.Sprintf(`{"retentionMs":%d}`, i+1), "If-Match: "+tag).status
			}
		})
	}

	wg.Wait()
	made := 0
	for _, s := range statuses {
		if s < 300 {
			made++
		}
	}
	if made != 1 {
		t.Errorf("%d changes succeeded, want 1; statuses: %v", made, statuses)
	}
}

func TestTopicPages(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	for i := range 5 {
		e.createTopic(fmt.Sprintf("t%d", i))
	}

	var names []string
	list := listPages(e, "/topics?limit=2", func(l openapi.TopicList) *string { return l.NextPageToken })
	for _, page := range list {
		for _, item := range page.Items {
			names = append(names, item.Name)
		}
	}
	if len(list) != 3 || strings.Join(names, " ") != "t0 t1 t2 t3 t4" {
		t.Errorf("got %v in %d pages, want t0 to t4 in 3", names, len(list))
	}

	if got := string(newEnv(t).get("/topics").wantStatus(200).body); got != "{\"items\":[],\"nextPageToken\":null}\n" {
		t.Errorf("empty list = %s, want empty items and a null token", got)
	}
}
