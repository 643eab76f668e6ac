package server_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

// codesTestedElsewhere are the codes of access control and of webhooks, which have their own tests.
var codesTestedElsewhere = []string{
	"unauthenticated", "forbidden", "rate-limited",
	"bad-signature", "unknown-source", "unknown-push", "consumer-pushed", "push-paused", "target-refused",
}

// appendErr returns a function that appends to a store which fails with err, and returns the response.
func appendErr(err error) func(t *testing.T) *response {
	return func(t *testing.T) *response {
		st := memory.Open(memory.Options{})
		e := newEnvWithStore(t, &failingStore{Store: st, append: func(context.Context, store.Append) (store.Ack, error) {
			return store.Ack{}, err
		}})
		return e.doJSON("POST", e.createTopic("t")+"/batches", oneRecordBatch)
	}
}

// The server can be made to respond with every code in the table of problem types.
func TestEveryCodeIsReached(t *testing.T) {
	t.Parallel()
	on := func(f func(e *env, p string) *response) func(*testing.T) *response {
		return func(t *testing.T) *response {
			e := newEnv(t)
			e.doJSON("POST", "/producers", "").wantStatus(201)
			return f(e, e.createTopic("t"))
		}
	}

	onBolt := func(f func(e *env, p string) *response) func(*testing.T) *response {
		return func(t *testing.T) *response {
			e := newBoltEnv(t)
			p := e.createTopic("t")
			e.doJSON("POST", p+"/batches", oneRecordBatch, orderKeyHeader).wantStatus(200)
			return f(e, p)
		}
	}

	cases := map[string]func(t *testing.T) *response{
		"unknown-key": onBolt(func(e *env, _ string) *response { return e.get("/topics/t/keys/other") }),
		"key-reused": onBolt(func(e *env, _ string) *response {
			return e.do("POST", "/topics/t/records", "other", contentTypeForm, orderKeyHeader)
		}),
		"offset-mismatch": onBolt(func(e *env, p string) *response {
			return e.do("POST", p+"/batches?expectedOffset=0", "x", "Content-Type: text/plain", "Idempotency-Key: x")
		}),
		"position-lost": onBolt(func(e *env, p string) *response {
			id := e.eventIDs(p, 1)[0]
			e.do("DELETE", "/topics/t", "").wantStatus(204)
			e.createTopic("t")
			return e.get(p+"/records", acceptEventStream, "Last-Event-ID: "+id)
		}),
		"unknown-consumer": onBolt(func(e *env, _ string) *response { return e.get(billingPath) }),
		"consumer-fenced": onBolt(func(e *env, _ string) *response {
			c := e.claim(`"a"`)[0]
			e.claim(`"a"`)
			return e.commitTo(0, commitFields(c))
		}),
		"offset-behind": onBolt(func(e *env, _ string) *response {
			e.commitTo(0, `"nextOffset":1`).wantStatus(200)
			return e.commitTo(0, `"nextOffset":0`)
		}),
		"malformed-request": on(func(e *env, p string) *response { return e.doJSON("POST", p+"/batches", `{`) }),
		"invalid-argument":  on(func(e *env, p string) *response { return e.doJSON("POST", p+"/batches", `{"records":[]}`) }),
		"unsupported-media-type": on(func(e *env, _ string) *response {
			return e.do("POST", "/topics", `{}`, "Content-Type: text/plain")
		}),
		"too-large": on(func(e *env, p string) *response {
			return e.do("POST", p+"/batches", strings.Repeat("x", 1<<20+1), "Content-Type: text/plain")
		}),
		"not-acceptable":     on(func(e *env, p string) *response { return e.get(p+"/records", "Accept: image/png") }),
		"not-found":          on(func(e *env, _ string) *response { return e.get("/nothing") }),
		"method-not-allowed": on(func(e *env, _ string) *response { return e.do("PUT", "/limits", "") }),
		"headers-too-large": on(func(e *env, _ string) *response {
			return e.get("/limits", "X-Big: "+strings.Repeat("x", 70_000))
		}),
		"version-mismatch": on(func(e *env, _ string) *response { return e.do("DELETE", "/topics/t", "", `If-Match: "x"`) }),
		"cross-origin": on(func(e *env, _ string) *response {
			return e.do("DELETE", "/topics/t", "", "Sec-Fetch-Site: cross-site", "Origin: http://evil.example")
		}),
		"unknown-topic":     on(func(e *env, _ string) *response { return e.get("/topics/u") }),
		"unknown-partition": on(func(e *env, _ string) *response { return e.get("/topics/t/partitions/1") }),
		"topic-exists":      on(func(e *env, _ string) *response { return e.doJSON("POST", "/topics", `{"name":"t"}`) }),
		"records-trimmed": on(func(e *env, p string) *response {
			e.doJSON("POST", p+"/batches", oneRecordBatch).wantStatus(200)
			e.do("DELETE", p+"/records?before=1", "").wantStatus(200)
			return e.get(p + "/records?offset=0")
		}),
		"offset-out-of-range": on(func(e *env, p string) *response { return e.get(p + "/records?offset=1") }),
		"unknown-snapshot":    on(func(e *env, _ string) *response { return e.get("/snapshots/t/0/9") }),
		"idempotence-required": on(func(e *env, p string) *response {
			e.doJSON("PATCH", "/topics/t", `{"requireIdempotence":true}`).wantStatus(200)
			return e.doJSON("POST", p+"/batches", oneRecordBatch)
		}),
		"unknown-producer-id": on(func(e *env, p string) *response {
			return e.doJSON("POST", p+"/batches", batchWithRawIDs("99", "0", "0"))
		}),
		"sequence-reused": on(func(e *env, p string) *response {
			e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "0", "0")).wantStatus(200)
			return e.doJSON("POST", p+"/batches", `{"pid":0,"epoch":0,"baseSeq":0,"records":[{"value":2}]}`)
		}),
		"sequence-overlap": on(func(e *env, p string) *response {
			e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "0", "0")).wantStatus(200)
			return e.doJSON("POST", p+"/batches", `{"pid":0,"epoch":0,"baseSeq":0,"records":[{"value":1},{"value":2}]}`)
		}),
		"out-of-order-sequence": on(func(e *env, p string) *response {
			return e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "0", "3"), "Prefer: wait=0")
		}),
		"producer-fenced": on(func(e *env, p string) *response {
			e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "5", "0")).wantStatus(200)
			return e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "4", "1"))
		}),
		"producer-expired": on(func(e *env, p string) *response {
			e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "0", "0")).wantStatus(200)
			e.do("DELETE", p+"/producers/0", "").wantStatus(204)
			return e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "0", "1"))
		}),
		"not-ready": func(t *testing.T) *response { return newEnvWithoutStore(t).get("/topics") },
		"draining": on(func(e *env, p string) *response {
			e.server.Drain()
			return e.doJSON("POST", p+"/batches", oneRecordBatch)
		}),
		// Only a failing disk or a race causes these.
		"overloaded":     appendErr(store.Errorf(store.CodeOverloaded, "full")),
		"storage-full":   appendErr(store.Errorf(store.CodeStorageFull, "full")),
		"storage-failed": appendErr(&store.Error{Code: store.CodeStorageFailed, Err: errors.New("fsync: EIO")}),
		"unsupported":    on(func(e *env, _ string) *response { return e.get("/backup") }),
		"topic-closed":   appendErr(store.TopicClosed("t")),
		"topic-deleting": appendErr(store.Errorf(store.CodeTopicDeleting, "going")),
		"internal":       appendErr(errors.New("secret path /var/x")),
		"records-damaged": func(t *testing.T) *response {
			e := newEnvWithStore(t, &failingStore{Store: memory.Open(memory.Options{}), read: func() (store.Records, error) {
				return store.Records{}, store.Errorf(store.CodeRecordsDamaged, "CRC")
			}})
			return e.get(e.createTopic("t") + "/records")
		},
		"producers-exhausted": func(t *testing.T) *response {
			st := memory.Open(memory.Options{})
			return newEnvWithStore(t, &failingStore{Store: st, allocate: func() (store.ProducerID, error) {
				return store.ProducerID{}, store.Errorf(store.CodeProducersExhausted, "no id is left")
			}}).doJSON("POST", "/producers", "")
		},
		"commit-timeout": func(t *testing.T) *response {
			st := memory.Open(memory.Options{})
			e := newEnvWithStore(t, &failingStore{Store: st, append: func(ctx context.Context, _ store.Append) (store.Ack, error) {
				<-ctx.Done()
				return store.Ack{}, ctx.Err()
			}}, func(o *server.Options) { o.CommitTimeout = time.Millisecond })
			return e.doJSON("POST", e.createTopic("t")+"/batches", oneRecordBatch)
		},
	}

	for _, p := range openapi.ProblemTypes() {
		if slices.Contains(codesTestedElsewhere, p.Code) {
			continue
		}

		t.Run(p.Code, func(t *testing.T) {
			reach, ok := cases[p.Code]
			if !ok {
				t.Fatal("the test has no case for this code")
			}

			a := reach(t)
			a.wantProblem(p.Code)
			sample, err := json.Marshal(p.Sample())
			if err != nil {
				t.Fatal(err)
			}
			if d := cmp.Diff(jsonFieldNames(t, sample), jsonFieldNames(t, a.body)); d != "" {
				t.Errorf("the fields differ (-sample on the code's page +response):\n%s", d)
			}
			delete(cases, p.Code)
		})
	}

	for code := range cases {
		t.Errorf("the test has a case for %s, which is not in the table of problem types", code)
	}
}

func jsonFieldNames(t *testing.T, object []byte) []string {
	t.Helper()
	var fields map[string]any
	if err := json.Unmarshal(object, &fields); err != nil {
		t.Fatal(err)
	}
	return slices.Sorted(maps.Keys(fields))
}

func TestSequenceProblemFields(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	p := e.createTopic("t")
	e.doJSON("POST", "/producers", "").wantStatus(201)
	post := func(body string) *response { return e.doJSON("POST", p+"/batches", body) }

	got := post(batchWithRawIDs("0", "0", "2")).wantProblem("out-of-order-sequence")
	if *got.ExpectedSeq != 0 {
		t.Errorf("unknown producer: ExpectedSeq = %d, want 0", *got.ExpectedSeq)
	}
	if *got.ReceivedSeq != 2 {
		t.Errorf("unknown producer: ReceivedSeq = %d, want 2", *got.ReceivedSeq)
	}
	if *got.Gap != 2 {
		t.Errorf("unknown producer: Gap = %d, want 2", *got.Gap)
	}
	if !got.LastSeq.Present {
		t.Error("unknown producer: LastSeq.Present = false, want true")
	}
	if got.LastSeq.Value != nil {
		t.Errorf("unknown producer: LastSeq.Value = %v, want nil", *got.LastSeq.Value)
	}
	if !got.CurrentEpoch.Present {
		t.Error("unknown producer: CurrentEpoch.Present = false, want true")
	}
	if got.CurrentEpoch.Value != nil {
		t.Errorf("unknown producer: CurrentEpoch.Value = %v, want nil", *got.CurrentEpoch.Value)
	}

	post(batchWithRawIDs("0", "3", "0")).wantStatus(200)
	got = post(batchWithRawIDs("0", "3", "9")).wantProblem("out-of-order-sequence")
	if *got.ExpectedSeq != 1 {
		t.Errorf("gap: ExpectedSeq = %d, want 1", *got.ExpectedSeq)
	}
	if *got.ReceivedSeq != 9 {
		t.Errorf("gap: ReceivedSeq = %d, want 9", *got.ReceivedSeq)
	}
	if *got.Gap != 8 {
		t.Errorf("gap: Gap = %d, want 8", *got.Gap)
	}
	if *got.LastSeq.Value != 0 {
		t.Errorf("gap: LastSeq.Value = %d, want 0", *got.LastSeq.Value)
	}
	if *got.CurrentEpoch.Value != 3 {
		t.Errorf("gap: CurrentEpoch.Value = %d, want 3", *got.CurrentEpoch.Value)
	}

	got = post(batchWithRawIDs("0", "2", "1")).wantProblem("producer-fenced")
	if *got.CurrentEpoch.Value != 3 {
		t.Errorf("fenced: CurrentEpoch.Value = %d, want 3", *got.CurrentEpoch.Value)
	}
	if got.Outcome != openapi.NotApplied {
		t.Errorf("fenced: Outcome = %v, want %v", got.Outcome, openapi.NotApplied)
	}
	if got.OriginalOffset != nil {
		t.Errorf("fenced: OriginalOffset = %v, want nil", *got.OriginalOffset)
	}

	got = post(`{"pid":0,"epoch":3,"baseSeq":0,"records":[{"value":2}]}`).wantProblem("sequence-reused")
	if *got.OriginalOffset != 0 {
		t.Errorf("reused: OriginalOffset = %d, want 0", *got.OriginalOffset)
	}

	got = post(`{"pid":0,"epoch":3,"baseSeq":0,"records":[{"value":1},{"value":1}]}`).wantProblem("sequence-overlap")
	if *got.ExpectedSeq != 1 {
		t.Errorf("overlap: ExpectedSeq = %d, want 1", *got.ExpectedSeq)
	}
	if *got.ReceivedSeq != 0 {
		t.Errorf("overlap: ReceivedSeq = %d, want 0", *got.ReceivedSeq)
	}

	e.do("DELETE", p+"/producers/0", "").wantStatus(204)
	got = post(batchWithRawIDs("0", "3", "1")).wantProblem("producer-expired")
	if *got.LastSeq.Value != 0 {
		t.Errorf("expired: LastSeq.Value = %d, want 0", *got.LastSeq.Value)
	}
	if *got.LastEpoch != 3 {
		t.Errorf("expired: LastEpoch = %d, want 3", *got.LastEpoch)
	}
	if *got.Action != "bump-epoch" {
		t.Errorf("expired: Action = %q, want %q", *got.Action, "bump-epoch")
	}
	if len(*got.ExpiredAt) != len("2026-01-02T03:04:05.678Z") {
		t.Errorf("expired: len(*ExpiredAt) = %v, want %v", len(*got.ExpiredAt), len("2026-01-02T03:04:05.678Z"))
	}

	for _, a := range []*response{e.get(p + "/producers/0"), e.do("DELETE", p+"/producers/0", "")} {
		left := a.wantProblem("unknown-producer-id")
		if *left.LastSeq.Value != 0 {
			t.Errorf("tombstone: left.LastSeq.Value = %d, want 0", *left.LastSeq.Value)
		}
		if *left.LastEpoch != 3 {
			t.Errorf("tombstone: left.LastEpoch = %d, want 3", *left.LastEpoch)
		}
		if *left.ExpiredAt != *got.ExpiredAt {
			t.Errorf("tombstone: left.ExpiredAt = %v, want %v", *left.ExpiredAt, *got.ExpiredAt)
		}
		if left.Action != nil {
			t.Errorf("tombstone: left.Action = %v, want nil", *left.Action)
		}
	}
}

// The response to a fenced batch says whether it was stored before the newer epoch began.
func TestFencedBatchReportsItsOutcome(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	p := e.createTopic("t")
	e.doJSON("POST", "/producers", "").wantStatus(201)

	for _, seq := range []string{"0", "1", "2"} {
		e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "4", seq)).wantStatus(200)
	}

	for _, seq := range []string{"0", "1", "2"} {
		e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "5", seq)).wantStatus(200)
	}

	for seq, want := range map[string]openapi.Outcome{"0": openapi.Unknown, "2": openapi.Applied, "3": openapi.NotApplied} {
		got := e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "4", seq)).wantProblem("producer-fenced")
		if got.Outcome != want || (got.OriginalOffset != nil) != (want == openapi.Applied) {
			t.Errorf("sequence %s: got %+v, want outcome %s, and an original offset only if applied", seq, got, want)
		}
		if got.OriginalOffset != nil && *got.OriginalOffset != 2 {
			t.Errorf("sequence %s: OriginalOffset = %d, want 2", seq, *got.OriginalOffset)
		}
	}
}

func TestInternalErrorHidesItsCause(t *testing.T) {
	t.Parallel()
	a := appendErr(errors.New("secret path /var/x"))(t)
	if strings.Contains(string(a.body), "secret") {
		t.Errorf("body = %s, want it to hide the cause", a.body)
	}
}

func TestPanicIsAProblemAndLogged(t *testing.T) {
	t.Parallel()
	st := memory.Open(memory.Options{})
	e := newEnvWithStore(t, &failingStore{Store: st, append: func(context.Context, store.Append) (store.Ack, error) {
		panic("oh no")
	}})

	a := e.doJSON("POST", e.createTopic("t")+"/batches", oneRecordBatch, "X-Request-Id: here")
	a.wantProblem("internal")

	var panicked bool
	for _, line := range e.log.lines(t) {
		if line["msg"] == "panic in a handler" {
			panicked = line["request.id"] == "here" && strings.Contains(line["stack"].(string), "harness_stores_test.go")
		}
	}
	if !panicked {
		t.Errorf("got log %v, want a panic with the request id and the stack", e.log.lines(t))
	}
}

func TestBytesThatAreNoBatchAreAnInternalProblem(t *testing.T) {
	t.Parallel()
	e := newEnvWithStore(t, &failingStore{Store: memory.Open(memory.Options{}), read: func() (store.Records, error) {
		// An engine must return only valid batches, so this is an internal error.
		return store.Records{Bounds: store.Bounds{HighWatermark: 1}, Batches: []store.StoredBatch{{Bytes: nil}}}, nil
	}})
	e.get(e.createTopic("t") + "/records").wantProblem("internal")
}

// A failure after a response has begun must not look like the end of the response.
func TestFailureInTheMiddleCutsTheConnection(t *testing.T) {
	t.Parallel()
	st := memory.Open(memory.Options{})
	reads := 0
	e := newEnvWithStore(t, &failingStore{Store: st, read: func() (store.Records, error) {
		if reads++; reads == 1 {
			return store.Records{}, nil
		}
		return store.Records{}, errors.New("the disk is gone")
	}})

	p := e.createTopic("t")
	e.doJSON("POST", p+"/batches", oneRecordBatch).wantStatus(200)
	next, _ := e.openEventStream(t.Context(), p+"/records?offset=0", "X-Request-Id: cut")
	for {
		_, err := next()
		if errors.Is(err, io.EOF) {
			t.Fatal("the stream ended with EOF, want a broken connection")
		}
		if err != nil {
			break
		}
	}

	for _, line := range e.log.lines(t) {
		if line["request.id"] == "cut" && line["level"] == "ERROR" && line["error"] == "the disk is gone" {
			return
		}
	}
	t.Errorf("got log %v, want the request's error", e.log.lines(t))
}

func TestMethodNotAllowedListsMethods(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	for path, want := range map[string]string{
		"/topics":                        "GET, HEAD, POST",
		"/topics/t":                      "GET, HEAD, PUT, PATCH, DELETE",
		"/topics/t/partitions/0/batches": "GET, HEAD, POST",
		"/topics/t/partitions/0/roll":    "POST",
		"/snapshots/t/0/1/verify":        "POST",
		"/topics/a%2Fb":                  "GET, HEAD, PUT, PATCH, DELETE",
	} {
		a := e.do("OPTIONS", path, "")
		// The detail lists them too, because curl shows no headers.
		if detail := a.wantProblem("method-not-allowed").Detail; !strings.HasSuffix(detail, "only "+want) {
			t.Errorf("%s: detail = %q, want it to end with %q", path, detail, "only "+want)
		}
		if got := a.header.Get("Allow"); got != want {
			t.Errorf("%s: Allow %q, want %q", path, got, want)
		}
	}

	e.do("BREW", "/nothing", "").wantProblem("not-found")
	e.do("BREW", "/limits", "").wantProblem("method-not-allowed")
}

func TestProblemPages(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	index := e.get("/problems").wantStatus(200)
	for _, p := range openapi.ProblemTypes() {
		page := e.get(p.Path()).wantStatus(200)
		for _, a := range []*response{index, page} {
			if !strings.Contains(string(a.body), p.Code) {
				t.Errorf("%s is not on its page", p.Code)
			}
			if csp := a.header.Get("Content-Security-Policy"); !strings.HasPrefix(csp, "default-src 'none'; ") ||
				strings.Contains(csp, "unsafe") {
				t.Errorf("Content-Security-Policy = %q, want default-src 'none' and nothing unsafe", csp)
			}
		}
	}
	e.get("/problems/none").wantProblem("not-found")
}

func TestNotReadyUntilServe(t *testing.T) {
	t.Parallel()
	e := newEnvWithoutStore(t)
	for _, path := range []string{"/topics", "/readyz", "/limits", "/topics/t/partitions/0/records", "/snapshots"} {
		e.get(path).wantProblem("not-ready")
	}
	e.doJSON("POST", "/topics/t/partitions/0/batches", "{").wantProblem("not-ready")
	for _, path := range []string{"/livez", "/version", "/metrics", "/openapi.json", "/openapi.yaml", "/problems"} {
		e.get(path).wantStatus(200)
	}

	e.server.Serve(memory.Open(memory.Options{}))
	e.get("/readyz").wantStatus(200)
}

func TestRequestsWaitForTheAnnouncement(t *testing.T) {
	t.Parallel()
	e := newEnvWithoutStore(t)
	paths := []string{"/readyz", "/topics"}
	responses := make(chan *response, len(paths))
	e.server.ServeAndAnnounce(memory.Open(memory.Options{}), func() {
		for _, path := range paths {
			go func() { responses <- e.get(path) }()
		}
		time.Sleep(200 * time.Millisecond)
		if n := len(responses); n > 0 {
			t.Errorf("got %d responses during the announcement, want 0", n)
		}
	})

	for range paths {
		(<-responses).wantStatus(200)
	}
}

func TestDrain(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	p := e.createTopic("t")
	e.server.Drain()
	e.server.Drain()
	e.doJSON("POST", p+"/batches", oneRecordBatch).wantProblem("draining")
	e.get("/readyz").wantProblem("draining")
	e.get(p+"/records", "Accept: text/event-stream").wantProblem("draining")
	e.get(p + "/records?waitMs=60000").wantStatus(200) // at once
	e.get("/livez").wantStatus(http.StatusOK)
}

func TestReadyzSaysWhy(t *testing.T) {
	t.Parallel()
	e := newEnvWithStore(t, &failingStore{Store: memory.Open(memory.Options{}), ready: func() error {
		return store.Errorf(store.CodeStorageFull, "the disk is full")
	}})
	e.get("/readyz").wantProblem("storage-full")
}
