// Package request takes a request from net/http to its handler, and the handler's answer back. Whatever concerns
// all routes is here, so that a handler only has to decode, call the engine and answer.
//
// A request makes these stops:
//
//  1. [Pipeline.Observe] wraps it in an [Exchange], sets the deadline for its body, and logs it at the end.
//  2. [Pipeline.Guard] authenticates the caller and checks the route's [Rule]. From there on the request's
//     context is its authority: it ends when the caller's rights do.
//  3. The handler gets the body from [Exchange.Decode] and records from [Exchange.ReadRecords]. Both count
//     the memory in a [Pool], and wait for one of the caller's slots if they have much to do.
//  4. An error that the handler returns becomes a problem, in fail.go.
package request

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store/fair"
)

// Config is what a [Pipeline] needs. The members that server.Options has too are explained there. Only Traces
// is optional.
type Config struct {
	Access       *access.Control
	Logger       *slog.Logger
	SuccessLines int
	Traces       trace.TracerProvider
	Now          func() time.Time

	MaxBodyBytes, BodyMemory, ReadMemory int64
	MaxBodies, MaxHeaderBytes            int
	SlowAfter, BodyTimeout, WriteTimeout time.Duration

	Observer Observer
	Gateway  func() openapi.Gateway // for traces
	Draining context.Context        //nolint:containedctx // it ends when the server drains
}

// Observer is told of each request, for metrics and the status page.
type Observer interface {
	RequestBegan()
	// BasicAuthenticated is called for a request that has a valid token as the password of HTTP Basic.
	BasicAuthenticated(r *http.Request)
	// RequestRefused is called before a problem is sent. caller is nil without valid credentials. The body may not have
	// been read yet, so the returned function, if not nil, gets [Exchange.BodyDigest] when the request ends.
	RequestRefused(r *http.Request, caller *access.Caller, p *openapi.Problem) func(bodyDigest uint64)
	// RequestSucceeded is called after a 2xx response.
	RequestSucceeded(r *http.Request, caller *access.Caller, bodyDigest uint64)
	// RequestEnded gets the route "" for paths without one.
	RequestEnded(route, method string, status int, took time.Duration)
}

// Pipeline holds what the requests of a server share. It is safe for concurrent use.
type Pipeline struct {
	// Bodies is the memory for the bodies of requests, and Answers that for records and other large answers.
	Bodies, Answers *Pool

	config         Config
	usage          sync.Map   // the name of a caller → *usage
	requestPermits *fair.Gate // see slotsPerCaller
	searchPermits  *fair.Gate // see [Exchange.BeginSearch]
	waiting        waitingRequests
	decompressor   *decompressor
	unverified     *unverifiedLimiter
	// These limit the log lines of successful requests, of refused requests, and of refused
	// requests without valid credentials.
	successes, refusals, unauthenticated logRateLimiter

	drainDeadline func() time.Time // see drainGrace; it is fixed by the first call
}

// New returns a pipeline.
func New(c Config) (p *Pipeline, err error) {
	p = &Pipeline{
		Bodies:         newPool(c.BodyMemory, c.BodyMemory/int64(c.MaxBodies), c.SlowAfter, "too many requests are being received or wait to be written"),
		Answers:        newPool(c.ReadMemory, 0, c.SlowAfter, "there is no memory for the answer, because too many reads are in progress"),
		config:         c,
		requestPermits: fair.NewGate(fair.Limits{Each: permitsPerCaller}),
		searchPermits:  fair.NewGate(fair.Limits{Each: permitsPerCaller, Anonymous: permitsPerCaller}),
		unverified:     newUnverifiedLimiter(c.BodyMemory),
		waiting:        waitingRequests{callers: map[string][]*Exchange{}},
	}
	p.drainDeadline = sync.OnceValue(func() time.Time { return time.Now().Add(drainGracePeriod) })
	context.AfterFunc(c.Draining, p.applyDrainDeadlineToAll)
	lines := rate.Limit(c.SuccessLines)
	if lines < 0 {
		lines = rate.Inf
	}
	for _, l := range [...]*logRateLimiter{&p.successes, &p.refusals, &p.unauthenticated} {
		l.lines = rate.NewLimiter(lines, c.SuccessLines)
	}
	p.decompressor, err = newDecompressor(c.MaxBodyBytes)
	return p, err
}

// Handler answers a request. If it fails before it has written anything, it returns an error, which becomes
// the answer.
type Handler func(x *Exchange, r *http.Request) error

// ServeHTTP implements [http.Handler] behind [Pipeline.Observe].
func (h Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x := w.(*Exchange) //nolint:errcheck // Observe made it, and nothing wraps it
	if err := h(x, r); err != nil {
		x.respondWithError(err) //nolint:contextcheck // it uses the request's context
	}
}

// Header values that all answers share. Do not modify them.
var (
	noSniff    = []string{"nosniff"}
	sameOrigin = []string{"same-origin"}
)

// Observe gives the request an id, and logs and counts it after the answer. It answers a
// panic as an internal error. If the answer has already begun, it closes the connection, so
// that the client notices that the answer is incomplete.
func (p *Pipeline) Observe(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x := p.newExchange(w, r)
		h := w.Header()
		h[HeaderRequestID] = x.id[:]
		h["X-Content-Type-Options"] = noSniff
		if r.Method == http.MethodGet {
			// Pages of other sites must not load it, even as an image or a script.
			h["Cross-Origin-Resource-Policy"] = sameOrigin
		}
		p.config.Observer.RequestBegan()
		defer func() { // must run even if the recovery below panics again
			x.body.memory.clearWaitingForClient(x)
			x.Meter.Used(x.body.quotaBytes)
			x.Idle()
			p.reportOutcome(x, r)
			p.logAndMeasureRequest(x, r)
			if x.unbind != nil {
				x.unbind()
			}
			fair.GiveWay() // otherwise each connection with pipelined requests runs for a whole time slice
		}()
		if r.ContentLength != 0 {
			x.body.attachWithDeadline(p.config.BodyTimeout)
			if (r.Method == http.MethodGet || r.Method == http.MethodHead) && !x.body.isRemainderUnreadable() { // no handler reads it
				x.discardBodyOrAbort()
			}
		}
		x.serveWithPanicRecovery(next)
		x.releaseRecordMemory() // what follows may wait for the client
		x.discardBodyOrAbort()
	})
}

// reportOutcome gives the observer what it needs to match a refused request with its successful retry.
func (p *Pipeline) reportOutcome(x *Exchange, r *http.Request) {
	if x.afterRefusal != nil {
		x.afterRefusal(x.BodyDigest())
	} else if x.status >= http.StatusOK && x.status < http.StatusMultipleChoices {
		p.config.Observer.RequestSucceeded(r, x.Caller, x.BodyDigest())
	}
}

func (p *Pipeline) newExchange(w http.ResponseWriter, r *http.Request) *Exchange {
	x := &Exchange{ResponseWriter: w, pipeline: p, request: r, control: *http.NewResponseController(w), start: p.config.Now()}
	x.id[0] = requestID(r)
	x.responseMemory.pool, x.body.memory.pool = p.Answers, p.Bodies
	x.body.x, x.body.limit = x, p.config.MaxBodyBytes
	return x
}

// serveWithPanicRecovery calls the handler. It logs a panic, and answers the request if no answer has begun.
func (x *Exchange) serveWithPanicRecovery(next http.Handler) {
	defer func() {
		reason := recover()
		if reason == nil {
			return
		}
		if ctx := x.request.Context(); reason != http.ErrAbortHandler { //nolint:errorlint // net/http compares it the same way
			x.pipeline.config.Logger.LogAttrs(ctx, slog.LevelError, "panic in a handler",
				slog.String("request.id", x.id[0]), slog.Any("panic", reason), slog.String("stack", string(debug.Stack())))
			if x.status == 0 && ctx.Err() == nil {
				x.respondWithError(fmt.Errorf("panic: %v", reason))
				return
			}
			x.truncated = true
		}
		panic(http.ErrAbortHandler)
	}()
	next.ServeHTTP(x, x.request)
}

// MakeRoom frees connections when all of them are in use. It disconnects the clients that are slow to send a body or
// to read an answer or, if there are none, one that waits. It reports whether it disconnected any.
func (p *Pipeline) MakeRoom(connections int) bool {
	slow := p.Bodies.disconnectSlowClients(nil)
	return p.Answers.disconnectSlowClients(nil) || slow || p.waiting.abortOneToFreeConnection(connections)
}
