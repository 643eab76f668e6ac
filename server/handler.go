package server

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"github.com/go-chi/chi/v5"
	"golang.org/x/sync/semaphore"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
)

// handler answers a request. If it fails before it has written anything, it returns an error,
// which becomes the answer.
type handler func(x *exchange, r *http.Request) error

// endpoint is a handler that needs the engine.
type endpoint func(x *exchange, r *http.Request, st store.Engine) error

// exchange is the response writer of one request, with the state of that request. observe
// creates it. Handlers get it as their response writer, which is cheaper than a context value.
type exchange struct {
	http.ResponseWriter
	request   *http.Request           // before the router adds its values
	partition store.Partition         // in the path, which need not exist
	number    int64                   // in the path: a producer id or an offset
	control   http.ResponseController // of the writer; a value saves an allocation
	id        string                  // request id
	start     time.Time
	status    int    // 0 until the header has been written
	bytes     int64  // of the answer's body that were written
	code      string // of the problem, if any
	cause     error  // for the log
	gone      bool   // the client disconnected before it was answered
	cut       bool   // the answer is incomplete
	idField   [1]string
	scratch   [256]byte // for a short answer
	body      requestBody
	answer    holding // memory for the records that were read
	kept      int64   // bytes from earlier reads that the answer still needs
	lent      *[]byte // read buffer from readBuffers; nil: none
	// writeTimeout limits the time of each write.
	writeTimeout time.Duration
	caller       *access.Caller      // nil if the route needs no credentials
	access       *access.Control     // which knows the caller
	rule         rule                // of the route, if it needs credentials
	meter        *access.Meter       // nil: nothing is counted
	turn         *semaphore.Weighted // see takeTurn; nil: none
	idle         atomic.Bool         // it may wait for records, and loses nothing if it is cut off
}

// begin records the status of the answer before its first byte is written.
func (x *exchange) begin(status int) {
	if x.status == 0 {
		x.status = status
		x.endTurn()
		x.extendWrite()
		x.body.held.release(0) // no handler needs the body any more, and the client may never read the answer
		x.body.answered(x.Header())
	}
}

// WriteHeader implements [http.ResponseWriter].
func (x *exchange) WriteHeader(status int) {
	x.begin(status)
	x.ResponseWriter.WriteHeader(status)
}

// largeAnswer is the size in bytes from which an answer may block its handler until the client reads. What is
// shorter stays in a buffer of net/http.
const largeAnswer = 2 << 10

// Write implements [http.ResponseWriter].
func (x *exchange) Write(b []byte) (int, error) {
	x.begin(http.StatusOK)
	if x.bytes+int64(len(b)) >= largeAnswer {
		x.answer.waitForClient(x)
	}
	n, err := x.ResponseWriter.Write(b)
	x.bytes += int64(n)
	x.meter.Used(int64(n))
	return n, err
}

// extendWrite gives the next write the full write timeout. Without a deadline, a client that
// never reads its answers would block a request for ever. net/http removes the deadline when
// the answer is complete.
func (x *exchange) extendWrite() { x.writeBy(time.Now().Add(x.writeTimeout)) }

// writeBy and readBy set the deadlines of the connection. They fail only in tests, for writers without one.
func (x *exchange) writeBy(t time.Time) { _ = x.control.SetWriteDeadline(t) }
func (x *exchange) readBy(t time.Time)  { _ = x.control.SetReadDeadline(t) }

// cutOff makes all pending reads from and writes to the client fail.
func (x *exchange) cutOff() {
	past := time.Unix(1, 0)
	x.readBy(past)
	x.writeBy(past)
}

type connectionKey struct{}

// ConnContext must be set as [http.Server.ConnContext]. See [Connection].
func (*Server) ConnContext(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connectionKey{}, conn)
}

// Connection is told when a request whose caller has shown valid credentials begins and ends.
type Connection interface {
	// Begin reports whether the caller may have another connection, for a request that may wait for records or for another
	// one; "" always may. If not, the request is refused, and End is not called.
	Begin(caller string, waits bool) bool
	End()
}

// readBuffers are reused by reads, which saves allocating and clearing large buffers.
var readBuffers = sync.Pool{New: func() any { return new([]byte) }}

// maxReadBuffer is the size in bytes of the largest buffer that goes back to readBuffers.
const maxReadBuffer = 4 << 20

// buffer returns the request's read buffer. The next read overwrites it.
func (x *exchange) buffer() []byte {
	if x.lent == nil {
		x.lent = readBuffers.Get().(*[]byte) //nolint:errcheck,forcetypeassert // nothing else is put there
	}
	return *x.lent
}

// release frees the memory for the body and for records. The answer must have been written, or not need them. A request
// that waits for records does so afterwards.
func (x *exchange) release() {
	x.idle.Store(true)
	x.body.held.release(0)
	x.forget()
	x.answer.resume(x)
}

// forget frees the memory for records.
func (x *exchange) forget() {
	if x.lent != nil && cap(*x.lent) <= maxReadBuffer {
		readBuffers.Put(x.lent)
	}
	x.lent, x.kept = nil, 0
	x.answer.release(0)
}

// Unwrap lets [http.ResponseController] reach the connection.
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// plain adapts a handler to net/http.
func (s *Server) plain(h handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		x := w.(*exchange) //nolint:errcheck // observe made it, and nothing wraps it
		if err := h(x, r); err != nil {
			s.fail(x, r, err)
		}
	}
}

// api adapts a handler that needs the engine. It answers not-ready before Serve is called.
func (s *Server) api(h endpoint) http.HandlerFunc {
	return s.plain(func(x *exchange, r *http.Request) error {
		st, err := s.store()
		if err := cmp.Or(err, x.parsePath(r)); err != nil {
			return err
		}
		if _, ok := store.As[store.Clustered](st); ok { // other engines spare appends and reads the allocations
			r = s.onBehalf(x, r)
		}
		return h(x, r, st)
	})
}

// onBehalf returns the request with a context that tells the engine who calls; see [store.OnBehalf].
func (s *Server) onBehalf(x *exchange, r *http.Request) *http.Request {
	if x.caller == nil {
		return r
	}
	return r.WithContext(store.OnBehalf(r.Context(), x.caller.Name, callerFunc(func() error { return s.stillMay(x, r) })))
}

// with adapts a handler that also needs the capability C of the engine. It answers
// unsupported if the engine does not have it.
func with[C any](s *Server, h func(x *exchange, r *http.Request, st store.Engine, c C) error) http.HandlerFunc {
	return s.api(func(x *exchange, r *http.Request, st store.Engine) error {
		c, err := capability[C](st)
		if err != nil {
			return err
		}
		return h(x, s.onBehalf(x, r), st, c)
	})
}

func capability[C any](st store.Engine) (C, error) {
	c, ok := store.As[C](st)
	if !ok {
		return c, store.Errorf(store.CodeUnsupported, "the storage engine of this server does not support this; GET /limits lists its capabilities")
	}
	return c, nil
}

// observe gives the request an id, and logs and counts it after the answer. It answers a
// panic as an internal error. If the answer has already begun, it closes the connection, so
// that the client notices that the answer is incomplete.
func (s *Server) observe(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x := &exchange{
			ResponseWriter: w, request: r, control: *http.NewResponseController(w),
			id: requestID(r), start: s.options.Now(), writeTimeout: s.options.WriteTimeout,
		}
		x.idField[0] = x.id
		x.answer.of, x.body.held.of = s.readMemory, s.bodyMemory
		h := w.Header()
		h[headerRequestID] = x.idField[:]
		h["X-Content-Type-Options"] = noSniff
		if r.Method == http.MethodGet {
			// Pages of other sites must not load it, even as an image or a script.
			h["Cross-Origin-Resource-Policy"] = sameOrigin
		}
		s.metrics.inFlight.Inc()
		defer func() { // must run even if the recovery below panics again
			x.body.held.resume(x)
			x.meter.Used(x.body.taken)
			x.release()
			s.metrics.inFlight.Dec()
			s.report(x, r)
			giveWay() // or each connection with pipelined requests runs for a whole time slice
		}()
		if r.ContentLength != 0 {
			x.body.expect(x, s.options.BodyTimeout)
			if (r.Method == http.MethodGet || r.Method == http.MethodHead) && !x.body.lost() { // no handler reads it
				x.finishBody()
			}
		}
		s.attempt(next, x, r)
		x.forget() // what follows may wait for the client
		x.finishBody()
	})
}

// finishBody closes the connection unless the whole request body has been read.
func (x *exchange) finishBody() {
	if !x.body.rest() {
		x.gone = x.status == 0
		panic(http.ErrAbortHandler)
	}
}

// attempt calls the handler. It logs a panic, and answers the request if no answer has begun.
func (s *Server) attempt(next http.Handler, x *exchange, r *http.Request) {
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		if p != http.ErrAbortHandler { //nolint:errorlint // net/http compares it the same way
			s.log.LogAttrs(r.Context(), slog.LevelError, "panic in a handler",
				slog.String("request.id", x.id), slog.Any("panic", p), slog.String("stack", string(debug.Stack())))
			if x.status == 0 && r.Context().Err() == nil {
				s.fail(x, r, fmt.Errorf("panic: %v", p))
				return
			}
			x.cut = true
		}
		panic(http.ErrAbortHandler)
	}()
	next.ServeHTTP(x, r)
}

// notFound answers requests for paths without a route.
func (s *Server) notFound(x *exchange, r *http.Request) error {
	if r.Method == http.MethodGet && strings.Contains(r.Header.Get("Accept"), "text/html") {
		s.pages.ServeHTTP(x, r) // for somebody who mistyped an address
		return nil
	}
	return &problem{code: codeNotFound, detail: "there is nothing at " + shortened(r.URL.EscapedPath()) + "; /docs lists the paths"}
}

// methodNotAllowed answers methods that the path does not support, and lists those that it
// does. chi does not pass that list to custom handlers, so this tries each method.
func (s *Server) methodNotAllowed(routes chi.Routes) handler {
	return func(x *exchange, r *http.Request) error {
		var allowed []string
		for _, m := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
			if routes.Match(chi.NewRouteContext(), m, cmp.Or(r.URL.RawPath, r.URL.Path)) {
				allowed = append(allowed, m)
			}
		}
		if len(allowed) == 0 { // chi checks the method first, so the path may not exist either
			return s.notFound(x, r)
		}
		allow := strings.Replace(strings.Join(allowed, ", "), "GET", "GET, HEAD", 1)
		return &problem{
			code:   codeMethodNotAllowed,
			detail: r.Method + " is not allowed here, only " + allow,
			header: [2]string{"Allow", allow},
		}
	}
}

// parsePath reads the parameters of the path that many routes have.
func (x *exchange) parsePath(r *http.Request) error {
	x.partition.Topic = pathParam(r, "topic")
	for _, name := range chi.RouteContext(r.Context()).URLParams.Keys {
		if name != "partition" && name != "pid" && name != "offset" {
			continue
		}
		n, ok := parseInteger(pathParam(r, name))
		if !ok {
			return malformed(name, "must be an integer from 0 to 9007199254740991")
		}
		if name == "partition" {
			x.partition.Number = int(n)
		} else {
			x.number = n
		}
	}
	return nil
}

// pathParam returns a path parameter, unescaped. If the request has a RawPath, chi matches
// that, and its parameters are still escaped.
func pathParam(r *http.Request, name string) string {
	v := chi.URLParam(r, name)
	if r.URL.RawPath != "" {
		if text, err := url.PathUnescape(v); err == nil {
			v = text
		}
	}
	return unique.Make(v).Value() // engines keep names, and a part of the request line would keep all of it in memory
}
