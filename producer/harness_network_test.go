package producer_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// A request is a producer's HTTP request, as the network saw it.
type request struct {
	Op        string // append, combined, probe, allocate, topic
	Topic     string
	Partition int
	PID       int64
	Epoch     int64
	BaseSeq   int64
	Try       int // 1 for the first request with the same values in the fields above
	Body      []byte
	At        time.Time
	// Status is the status code that the producer saw, or 0 if it got no response.
	Status int
}

// A fault is what the network does to a request. The zero value delivers it normally.
type fault struct {
	refuseConnection  bool          // the request certainly does not leave
	loseRequest       bool          // the request never arrives
	loseResponse      bool          // the request arrives, but its response does not
	double            bool          // the request arrives twice, and the producer gets the second response
	delay             time.Duration // delays the request
	responseDelay     time.Duration // delays the response
	wrongResponse     bool          // the producer gets the previous request's response
	status            int           // a proxy responds in HTML, and does not forward the request
	statusAfterCommit int           // a proxy responds in HTML, after it has forwarded the request
	code              producer.Code // the response is this problem, and the request never arrives
	limit             int64         // the "limit" field of that problem
	retryAfter        string        // the Retry-After header of a proxy's response or a problem
	then              func()        // is called at the end of the round trip
}

var errReset = errors.New("connection reset by peer")

// A network connects a producer to a server in the same process, and injects faults. It uses no sockets, so it
// works under virtual time.
type network struct {
	mu       sync.Mutex
	handler  http.Handler
	rule     func(request) fault
	requests []request
	tries    map[string]int
	last     *httptest.ResponseRecorder
}

func (n *network) serve(h http.Handler) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.handler = h
}

// setFaults sets the rule that chooses the fault of each request. A nil rule delivers all requests.
func (n *network) setFaults(rule func(request) fault) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rule = rule
}

// RoundTrip records a request and applies its fault. Requests that are sent at the same moment
// arrive in the order of their sequences, a millisecond apart.
func (n *network) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		var err error
		if body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
		_ = r.Body.Close()
	}

	at, x, f := n.recordRequest(r, body)
	res, err := n.transmit(r, body, x, f)

	n.mu.Lock()
	if res != nil {
		n.requests[at].Status = res.StatusCode
	}
	n.mu.Unlock()

	if f.then != nil {
		f.then()
	}
	return res, err
}

// recordRequest adds a request to the list, and returns its index, its description and its fault.
func (n *network) recordRequest(r *http.Request, body []byte) (int, request, fault) {
	x := parseRequest(r)
	x.Body, x.At = body, time.Now()
	n.mu.Lock()
	defer n.mu.Unlock()

	key := fmt.Sprint(x.Op, x.Topic, x.Partition, x.PID, x.Epoch, x.BaseSeq)
	n.tries[key]++
	x.Try = n.tries[key]
	n.requests = append(n.requests, x)

	var f fault
	if n.rule != nil {
		f = n.rule(x)
	}

	return len(n.requests) - 1, x, f
}

func (n *network) transmit(r *http.Request, body []byte, x request, f fault) (*http.Response, error) {
	if !pause(r.Context(), f.delay+time.Duration(1+x.BaseSeq%64)*time.Millisecond) {
		if f.delay > 0 { // A delayed request still arrives after its caller has given up.
			go n.deliverLater(r, body, f.delay)
		}
		return nil, r.Context().Err()
	}

	switch {
	case f.refuseConnection:
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connection refused")}
	case f.loseRequest:
		return nil, errReset
	case f.status != 0:
		return proxyResponse(f.status, f.retryAfter), nil
	case f.code != "":
		return problemResponse(f), nil
	}
	if f.wrongResponse {
		n.mu.Lock()
		defer n.mu.Unlock()
		again := httptest.NewRecorder()
		again.Header().Set("Content-Type", "application/json")
		_, _ = again.Write(n.last.Body.Bytes())
		return again.Result(), nil
	}

	res := n.deliver(r, body)
	if f.double {
		res = n.deliver(r, body)
	}
	if !pause(r.Context(), f.responseDelay) {
		return nil, r.Context().Err()
	}

	switch {
	case f.loseResponse:
		return nil, errReset
	case f.statusAfterCommit != 0:
		return proxyResponse(f.statusAfterCommit, f.retryAfter), nil
	}
	return res, nil
}

func (n *network) deliverLater(r *http.Request, body []byte, d time.Duration) {
	time.Sleep(d)
	n.deliver(r, body)
}

func (n *network) deliver(r *http.Request, body []byte) *http.Response {
	n.mu.Lock()
	h := n.handler
	n.mu.Unlock()

	in := httptest.NewRequest(r.Method, r.URL.RequestURI(), bytes.NewReader(body))
	in.Header = r.Header.Clone()
	out := httptest.NewRecorder()
	h.ServeHTTP(out, in)

	n.mu.Lock()
	n.last = out
	n.mu.Unlock()

	res := out.Result()
	res.Request = r
	return res
}

// pause waits for d. It returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// proxyResponse returns an HTML error page, as a proxy would send it.
func proxyResponse(status int, retryAfter string) *http.Response {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "text/html")
	if retryAfter != "" {
		w.Header().Set("Retry-After", retryAfter)
	}
	w.WriteHeader(status)
	fmt.Fprintf(w, "<h1>%d</h1>", status)
	return w.Result()
}

// problemResponse returns the server's response for the problem code of f.
func problemResponse(f fault) *http.Response {
	t, ok := openapi.LookupProblemType(string(f.code))
	if !ok {
		panic("unknown problem code " + f.code)
	}

	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", openapi.ProblemContentType)
	if f.retryAfter != "" {
		w.Header().Set("Retry-After", f.retryAfter)
	}

	w.WriteHeader(t.Status)
	limit := ""
	if f.limit > 0 {
		limit = fmt.Sprintf(`,"limit":%d,"actual":%d`, f.limit, f.limit+1)
	}

	fmt.Fprintf(w,
		`{"type":%q,"title":"t","status":%d,"detail":"d","instance":"/","code":%q,`+
			`"retryable":%t,"outcome":%q,"requestId":"r"%s}`,
		t.Path(), t.Status, t.Code, t.Retryable, t.Outcome, limit)
	return w.Result()
}

func parseRequest(r *http.Request) request {
	var x request
	s := strings.Split(strings.Trim(r.URL.Path, "/"), "/")
	q := r.URL.Query()

	num := func(v string) int64 { n, _ := strconv.ParseInt(v, 10, 64); return n }
	switch {
	case s[0] == "producers":
		x.Op = "allocate"
	case s[0] == "appends" && r.Header.Get("Prefer") == "probe":
		x.Op = "route"
	case s[0] == "appends":
		x.Op = "combined"
	case len(s) == 2:
		x.Op, x.Topic = "topic", s[1]
	case len(s) > 4:
		x.Op, x.Topic, x.Partition = "append", s[1], int(num(s[3]))
		if s[4] == "producers" {
			x.Op, x.PID = "probe", num(s[5])
		}
	}
	if x.Op == "append" {
		x.PID, x.Epoch, x.BaseSeq = num(q.Get("pid")), num(q.Get("epoch")), num(q.Get("baseSeq"))
	}

	return x
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// A responseDropper is a transport that drops the next responses to appends, commits and claims.
type responseDropper struct{ remaining atomic.Int64 }

func (f *responseDropper) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := http.DefaultTransport.RoundTrip(r)
	if err == nil && r.Method != http.MethodGet && f.remaining.Add(-1) >= 0 {
		_ = res.Body.Close()
		return nil, errReset
	}
	return res, err
}

// faultsInOrder returns a rule that gives the appends these faults, one each, and delivers all other requests.
func faultsInOrder(faults ...fault) func(request) fault {
	return func(r request) (next fault) {
		if r.Op == "append" && len(faults) > 0 {
			next, faults = faults[0], faults[1:]
		}
		return next
	}
}

// A handlerTransport calls a server in the same process. Unlike a network, it takes no time.
type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(r *http.Request) (_ *http.Response, err error) {
	defer func() {
		// The server aborts its response if the request is cancelled.
		if p := recover(); p == http.ErrAbortHandler { //nolint:errorlint // net/http compares it like this too
			err = errReset
		} else if p != nil {
			panic(p)
		}
	}()

	in := httptest.NewRequestWithContext(r.Context(), r.Method, r.URL.RequestURI(), r.Body)
	in.Header = r.Header
	out := httptest.NewRecorder()
	h.ServeHTTP(out, in)
	return out.Result(), nil
}
