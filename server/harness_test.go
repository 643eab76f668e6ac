package server_test

import (
	"bytes"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/observe"
	"github.com/oncelog/oncelog/store/storetest"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// env is a server with a store, listening on its own port. All requests and responses that go through do are checked
// against the OpenAPI document.
type env struct {
	t      testing.TB
	url    string
	client *http.Client
	server *server.Server
	store  store.Engine
	log    *logBuffer
}

// serverOption changes the options of a test's server.
type serverOption func(o *server.Options)

// newEnv returns an env with the memory engine.
func newEnv(t testing.TB, options ...serverOption) *env {
	t.Helper()
	return newEnvWithStore(t, memory.Open(memory.Options{}), options...)
}

// newEnvWithStore returns an env that serves st.
func newEnvWithStore(t testing.TB, st store.Engine, options ...serverOption) *env {
	t.Helper()
	e := newEnvWithoutStore(t, options...)
	e.store = observe.New(st, slog.New(slog.DiscardHandler), "")
	e.server.Serve(e.store)
	return e
}

// newBoltEnv returns an env with the default engine, bolt.
func newBoltEnv(t testing.TB, options ...serverOption) *env {
	t.Helper()
	return newEnvWithStore(t, openBolt(t, t.TempDir()), options...)
}

// openBolt opens a bolt store in dir, without a disk reserve, and closes it when the test ends. A new store issues
// producer IDs from 0, so that tests can spell them out.
func openBolt(t testing.TB, dir string) *bolt.Store {
	t.Helper()
	st, err := bolt.Open(dir, bolt.Options{DiskReserve: -1, ProducerIDsFromZero: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := st.Close(); err != nil {
			t.Errorf("closing the store: %v", err)
		}
	})
	return st
}

// newEnvWithoutStore returns an env whose server listens, but has not been given a store yet.
func newEnvWithoutStore(t testing.TB, options ...serverOption) *env {
	t.Helper()
	e := &env{t: t, log: &logBuffer{}}
	o := server.Options{
		Logger:  slog.New(slog.NewJSONHandler(e.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Version: "0.0.0-test", Revision: "abc",
	}

	for _, f := range options {
		f(&o)
	}
	var err error
	if e.server, err = server.New(o); err != nil {
		t.Fatal(err)
	}

	e.url, e.client = newContractServer(t, e.server)
	t.Cleanup(e.server.Drain) // Otherwise it keeps sampling its status every second.
	return e
}

// do sends a request and reads the response. Each header has the form "Name: value".
func (e *env) do(method, path, body string, headers ...string) *response {
	e.t.Helper()
	req, err := http.NewRequestWithContext(e.t.Context(), method, e.url+path, strings.NewReader(body))
	if err != nil {
		e.t.Fatal(err)
	}

	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Add(name, value)
	}

	resp, err := e.client.Do(req)
	if err != nil {
		e.t.Fatal(err)
	}
	defer resp.Body.Close()

	got, err := io.ReadAll(resp.Body)
	if err != nil {
		e.t.Fatal(err)
	}
	return &response{e.t, resp.StatusCode, resp.Header, got}
}

// waitFor fails the test unless the condition becomes true within a minute.
func (e *env) waitFor(what string, condition func() bool) {
	e.t.Helper()
	if !poll(time.Minute, time.Millisecond, condition) {
		e.t.Errorf("timed out after a minute waiting until %s", what)
	}
}

// poll calls condition at the given interval, and reports whether it returned true before the timeout.
func poll(timeout, interval time.Duration, condition func() bool) bool {
	for deadline := time.Now().Add(timeout); !condition(); time.Sleep(interval) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// unchecked returns a copy of e whose client does not check traffic against the OpenAPI document. It is for traffic
// that those checks cannot parse.
func (e *env) unchecked() *env {
	c := *e
	c.client = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	return &c
}

// doJSON sends a request with a JSON body.
func (e *env) doJSON(method, path, body string, headers ...string) *response {
	e.t.Helper()
	return e.do(method, path, body, append(headers, "Content-Type: application/json")...)
}

func (e *env) get(path string, headers ...string) *response {
	e.t.Helper()
	return e.do(http.MethodGet, path, "", headers...)
}

// logBuffer collects the output of a JSON log handler. It is safe for concurrent use.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

// lines returns the decoded log lines.
func (l *logBuffer) lines(t testing.TB) []map[string]any {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []map[string]any
	for line := range bytes.Lines(l.buf.Bytes()) {
		var m map[string]any
		if err := json.Unmarshal(line, &m); err != nil {
			t.Fatal(err)
		}
		out = append(out, m)
	}
	return out
}

// createTopic creates a topic with one partition and returns the partition's path.
func (e *env) createTopic(name string) string {
	e.t.Helper()
	e.doJSON(http.MethodPut, "/topics/"+name, `{}`).wantStatus(http.StatusCreated)
	return "/topics/" + name + "/partitions/0"
}

// readRecords reads all records of a partition.
func (e *env) readRecords(partition string) openapi.RecordList {
	e.t.Helper()
	return decodeBody[openapi.RecordList](e.get(partition + "/records?limit=10000").wantStatus(http.StatusOK))
}

// Tests run in parallel, except those that measure the memory of the process, change its
// settings, or have a short deadline.
func TestMain(m *testing.M) {
	// Run fewer than rapid's default of 100 checks, since each call of the engines' random test goes over HTTP here.
	testrun.Default("rapid.checks", testrun.Size(5, 15))
	testrun.Overlap()
	storetest.InMemory()
	goleak.VerifyTestMain(m)
}

// logText returns everything that the server has logged.
func (e *env) logText() []byte {
	e.log.mu.Lock()
	defer e.log.mu.Unlock()
	return bytes.Clone(e.log.buf.Bytes())
}

// openBoltWithOptions is like openBolt, but takes options.
func openBoltWithOptions(t testing.TB, dir string, o bolt.Options) *bolt.Store {
	t.Helper()
	if o.DiskReserve == 0 {
		o.DiskReserve = -1
	}
	o.ProducerIDsFromZero = true

	st, err := bolt.Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := st.Close(); err != nil {
			t.Error(err)
		}
	})

	return st
}

// newServer returns a server without a store or a listener, which accepts bodies of up to 1 MiB.
func newServer(t testing.TB) *server.Server {
	t.Helper()
	s, err := server.New(server.Options{MaxBodyBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Drain)
	return s
}

func expectEqual[T any](t testing.TB, want, got T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// mustParseTime parses a time in the only format that the API uses in responses.
func mustParseTime(s string) time.Time {
	t, err := time.Parse("2006-01-02T15:04:05.000Z", s)
	if err != nil {
		panic(err)
	}
	return t
}

// listPages requests all pages of a list and returns them. next returns a page's token for the next page.
func listPages[T any](e *env, path string, next func(T) *string) (pages []T) {
	e.t.Helper()
	token := ""
	for {
		page := decodeBody[T](e.get(path + token).wantStatus(200))
		pages = append(pages, page)
		t := next(page)
		if t == nil {
			return pages
		}
		token = "&pageToken=" + *t
	}
}
