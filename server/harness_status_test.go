package server_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/observe"
)

// These tests run in a bubble where time passes as soon as all wait, so requests go to
// the handler without a network.

const samples = time.Second // the time between two events

// eventStream is a client of GET /events.
type eventStream struct {
	status int
	header http.Header
	cancel context.CancelFunc
	done   chan struct{}

	mu       sync.Mutex
	text     strings.Builder
	deadline time.Time
	stuck    bool // takes nothing any more
}

func (e *eventStream) Header() http.Header { return e.header }

func (e *eventStream) WriteHeader(status int) { e.status = status }

func (e *eventStream) Write(b []byte) (int, error) {
	e.mu.Lock()
	stuck, left := e.stuck, time.Until(e.deadline)
	if !stuck {
		e.text.Write(b)
	}
	e.mu.Unlock()
	if stuck {
		time.Sleep(left)
		return 0, os.ErrDeadlineExceeded
	}
	return len(b), nil
}

func (e *eventStream) SetWriteDeadline(t time.Time) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.deadline = t
	return nil
}

func (e *eventStream) Flush() {}

// listen opens a stream, which ends with the test.
func listen(t *testing.T, h http.Handler, query string, headers ...string) *eventStream {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	e := &eventStream{header: http.Header{}, cancel: cancel, done: make(chan struct{})}

	r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/events"+query, nil)
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}

	go func() {
		defer close(e.done)
		defer func() { // as net/http does
			if p := recover(); p != nil && p != http.ErrAbortHandler { //nolint:errorlint // it is passed as it is
				panic(p)
			}
		}()
		h.ServeHTTP(e, r)
	}()
	t.Cleanup(e.close)

	synctest.Wait()
	return e
}

func (e *eventStream) close() {
	e.cancel()
	<-e.done
}

// told is an event that has come.
type told struct{ id, name, data string }

// take gives the events that have come since the last time.
func (e *eventStream) take(t *testing.T) []told {
	t.Helper()
	synctest.Wait()
	e.mu.Lock()
	defer e.mu.Unlock()

	var out []told
	for block := range strings.SplitSeq(e.text.String(), "\n\n") {
		var ev told
		for line := range strings.SplitSeq(block, "\n") {
			name, value, _ := strings.Cut(line, ": ")
			switch name {
			case "id":
				ev.id = value
			case "event":
				ev.name = value
			case "data":
				ev.data = value
			case "retry", "":
			default:
				t.Fatalf("line %q", line)
			}
		}
		if ev.data != "" {
			out = append(out, ev)
		}
	}

	e.text.Reset()
	return out
}

// samples gives the events without a name that have come.
func (e *eventStream) samples(t *testing.T) (ids []string, events []openapi.ServerEvent) {
	t.Helper()
	for _, ev := range e.take(t) {
		if ev.name != "" {
			continue
		}
		ids = append(ids, ev.id)
		events = append(events, decode[openapi.ServerEvent](t, ev.data))
	}
	return ids, events
}

// statusNow gives what was said last of how the server is doing, and how often it was said.
func (e *eventStream) statusNow(t *testing.T) (last openapi.ServerStatus, times int) {
	t.Helper()
	for _, ev := range e.take(t) {
		if ev.name == "status" {
			last = decode[openapi.ServerStatus](t, ev.data)
			times++
		}
	}
	return last, times
}

func decode[T any](t *testing.T, data string) T {
	t.Helper()
	var v T
	d := json.NewDecoder(strings.NewReader(data))
	d.DisallowUnknownFields()
	if err := d.Decode(&v); err != nil {
		t.Fatalf("%v in %s", err, data)
	}
	return v
}

// bubble runs a test with a server over a store.
func bubble(t *testing.T, f func(t *testing.T, s *server.Server, st *memory.Store), options ...with) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var o server.Options
		for _, change := range options {
			change(&o)
		}

		s, err := server.New(o)
		if err != nil {
			t.Fatal(err)
		}

		st := memory.Open(memory.Options{})
		s.Serve(observe.New(st, slog.New(slog.DiscardHandler), ""))
		defer s.Drain()
		time.Sleep(samples / 2) // so that nothing happens at the very time of an event
		if w := send(s, http.MethodPut, "/topics/t", `{"partitions":2}`); w.Code != http.StatusCreated {
			t.Fatal(w.Body)
		}
		f(t, s, st)
	})
}

func send(h http.Handler, method, path, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Prefer", "wait=0")
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// appendTo appends n records and expects a status.
func appendTo(t *testing.T, h http.Handler, partition int, pid, epoch, base int64, n, status int) {
	t.Helper()
	w := send(h, http.MethodPost, fmt.Sprintf("/topics/t/partitions/%d/batches", partition),
		fmt.Sprintf(`{"pid":%d,"epoch":%d,"baseSeq":%d,"records":[%s]}`, pid, epoch, base, records(n)))
	if w.Code != status {
		t.Fatalf("append: %d %s", w.Code, w.Body)
	}
}

func newPID(t *testing.T, h http.Handler) int64 {
	t.Helper()
	return decode[openapi.ProducerID](t, send(h, http.MethodPost, "/producers", "").Body.String()).PID
}

// diagnosis waits for the next look at the server.
func diagnosis(t *testing.T, h http.Handler) openapi.ServerStatus {
	t.Helper()
	time.Sleep(time.Second)
	e := listen(t, h, "?history=0")
	defer e.close()
	status, _ := e.statusNow(t)
	return status
}

// says fails the test unless the server is at a level, and the findings are these: level, code
// and a part of the sentence.
func says(t *testing.T, s openapi.ServerStatus, level string, findings ...string) {
	t.Helper()
	ok := s.Level == level && s.Sentence != "" && s.Advice != "" && len(s.Findings) == len(findings)
	for i := range s.Findings {
		f := &s.Findings[i]
		if f.Advice == "" || i < len(findings) && !strings.Contains(f.Level+" "+f.Code+" "+f.Sentence, findings[i]) {
			ok = false
		}
	}
	if !ok {
		t.Errorf("%+v; want %s, %q", s, level, findings)
	}
}

// farAhead is a gap that the memory engine takes for a lasting one.
const farAhead = 1_000_000

const stuckAfter = 10 * time.Second

const stopped = `attention workers-stopped No worker of the consumer "c" asks for records of topic "t": `

func withStuckAfter(o *server.Options) { o.StuckAfter = stuckAfter }

// arrive appends records to partition 0 of the topic t.
func arrive(t *testing.T, s *server.Server, n int) {
	t.Helper()
	appendTo(t, s, 0, newPID(t, s), 0, 0, n, http.StatusOK)
}

// work is a worker that takes some time for each record. It is killed after a while, or ends by itself when it finds
// no record within waitMs, unless that is above 0.
func work(t *testing.T, s *server.Server, consumer string, lasts, each time.Duration, waitMs int) {
	t.Helper()
	ctx, kill := context.WithTimeout(t.Context(), lasts)
	defer kill()
	defer func() {
		if p := recover(); p != nil && ctx.Err() == nil { // the server aborts the request of a client that has gone
			panic(p)
		}
	}()

	at := "/topics/t/consumers/" + consumer
	for {
		claim := fmt.Sprintf(`{"member":"m","limit":1,"ttlMs":3000,"waitMs":%d}`, waitMs)
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, at+"/claim",
			strings.NewReader(claim))
		r.Header.Set("Content-Type", "application/json")
		if s.ServeHTTP(w, r); ctx.Err() != nil {
			return
		}

		claims := decode[openapi.ClaimResponse](t, w.Body.String()).Claims
		if len(claims) == 0 && waitMs == 0 {
			return
		}

		for _, c := range claims {
			time.Sleep(each)
			send(s, http.MethodPut, at+"/partitions/0",
				fmt.Sprintf(`{"nextOffset":%d,"generation":%d}`, c.NextOffset, c.Generation))
		}
	}
}

// another returns a second server on the same store: the first one after a restart, or another gateway.
func another(t *testing.T, st *memory.Store) *server.Server {
	t.Helper()
	s, err := server.New(server.Options{StuckAfter: stuckAfter})
	if err != nil {
		t.Fatal(err)
	}
	s.Serve(st)
	t.Cleanup(s.Drain)
	return s
}

func staysCalm(t *testing.T, s *server.Server, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end) && !t.Failed(); {
		says(t, diagnosis(t, s), "ok")
	}
}

func setScheduled(t *testing.T, s *server.Server, consumer string, scheduled bool) {
	t.Helper()
	a := send(s, http.MethodPatch, "/topics/t/consumers/"+consumer, fmt.Sprintf(`{"scheduled":%t}`, scheduled))
	if a.Code != http.StatusOK || decode[openapi.Consumer](t, a.Body.String()).Scheduled != scheduled {
		t.Fatal(a.Code, a.Body)
	}
	time.Sleep(stuckAfter / 2)
}

// alarmProbe sends requests to a server in a synctest bubble, and checks which findings they leave open.
type alarmProbe struct {
	t *testing.T
	s *server.Server
}

// request sends a request such as "PUT /topics/t", and expects a status.
func (p alarmProbe) request(status int, line, body string, headers ...string) {
	p.t.Helper()
	method, path, _ := strings.Cut(line, " ")
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Set(name, value)
	}
	if p.s.ServeHTTP(w, r); w.Code != status {
		p.t.Fatalf("%s: %d %s, want %d", line, w.Code, w.Body, status)
	}
}

// expectOpen waits for the next samples, and expects the codes of the findings that need attention. It returns all findings.
func (p alarmProbe) expectOpen(want string) []openapi.Finding {
	p.t.Helper()
	time.Sleep(2 * time.Second)
	findings := decode[openapi.ServerStatus](p.t, strings.TrimPrefix(p.s.Status(), "event: status\ndata: ")).Findings
	var open []string
	for _, f := range findings {
		if f.Level != "over" {
			open = append(open, f.Code)
		}
	}

	if got := strings.Join(open, " "); got != want {
		p.t.Fatalf("open findings are %q, want %q: %+v", got, want, findings)
	}
	return findings
}

const (
	postToT = "POST /topics/t/records"
	postToU = "POST /topics/u/records"
)
