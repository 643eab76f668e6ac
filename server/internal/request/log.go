package request

import (
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/web"
)

// statusClientGone is logged when the client disconnected before the answer. It is never sent.
const statusClientGone = 499

// logAndMeasureRequest logs, counts and traces a request after its answer.
func (p *Pipeline) logAndMeasureRequest(x *Exchange, r *http.Request) {
	took := p.config.Now().Sub(x.start)
	status := x.status
	switch {
	case x.clientGone:
		status = statusClientGone
	case status == 0:
		status = http.StatusOK // net/http sends that when nothing was written
	}
	p.config.Observer.RequestEnded(r.Pattern, r.Method, status, took)
	if p.config.Traces != nil {
		p.annotateSpan(x, r)
	}
	level := logLevel(status, x.code, r.Pattern)
	if x.truncated {
		level = slog.LevelError
	}
	ctx := r.Context()
	if !p.config.Logger.Enabled(ctx, level) {
		return
	}
	var unlogged int64
	if lines := p.chooseLogLimiter(x, status); lines != nil {
		var ok bool
		if ok, unlogged = lines.allow(x.start.Add(took)); !ok {
			return
		}
	}
	path, wholePath := x.redactedPath(r)
	attrs := append(make([]slog.Attr, 0, 16),
		slog.String("method", problem.Shorten(r.Method)),
		slog.String("path", problem.Shorten(path)),
		slog.String("route", r.Pattern),
		slog.Int("status", status),
		slog.Duration("duration", took),
		slog.Int64("bytes", x.bytes),
		slog.String("request.id", x.id[0]),
		slog.String("remote", r.RemoteAddr),
	)
	if span := requestSpanContext(r); span.IsValid() {
		attrs = append(attrs, slog.String("trace.id", span.TraceID().String()), slog.String("span.id", span.SpanID().String()))
	}
	if x.Caller != nil && x.Caller.Name != "" {
		attrs = append(attrs, slog.String("principal", x.Caller.Name), slog.String("grant", x.Caller.Grant))
	}
	if unlogged > 0 {
		attrs = append(attrs, slog.Int64("unlogged", unlogged))
	}
	if x.code != "" {
		attrs = append(attrs, slog.String("problem.code", x.code))
	}
	if x.cause != nil && !x.errorMayLeakURL(r, wholePath) {
		attrs = append(attrs, slog.String("error", problem.Shorten(x.cause.Error())))
	}
	p.config.Logger.LogAttrs(ctx, level, "request", attrs...)
}

// chooseLogLimiter returns the limiter for a request's log line; nil: always log it. Refused requests
// are limited too, so that nobody can fill the log, or hide other lines in it, with them.
func (p *Pipeline) chooseLogLimiter(x *Exchange, status int) *logRateLimiter {
	switch {
	case x.truncated, x.code == string(store.CodeInternal):
		return nil
	case status < http.StatusBadRequest:
		return &p.successes
	case x.Caller == nil:
		return &p.unauthenticated
	}
	return &p.refusals
}

// logRateLimiter allows a number of log lines per second and counts the others. At full load,
// logging every successful request would take a sixth of the server's time and hide the
// failures.
type logRateLimiter struct {
	lines   *rate.Limiter
	skipped atomic.Int64 // lines dropped since the last one that was allowed
}

// allow reports whether a line may be written, and how many were dropped before it.
func (l *logRateLimiter) allow(now time.Time) (ok bool, skipped int64) {
	if !l.lines.AllowN(now, 1) {
		l.skipped.Add(1)
		return false, 0
	}
	return true, l.skipped.Swap(0)
}

// logLevel returns error for problems that an operator must look at; warn for requests that
// were wrong or that the server could not accept at the moment; debug for probes, metrics and
// the files of web pages; and info for all others.
func logLevel(status int, code, route string) slog.Level {
	switch {
	case code == string(store.CodeOverloaded), code == string(store.CodeNotReady), code == string(store.CodeDraining):
		return slog.LevelWarn
	case status == http.StatusServiceUnavailable && code == "": // /readyz on the port for webhooks
		return slog.LevelWarn
	case status >= http.StatusInternalServerError:
		return slog.LevelError
	case status == statusClientGone:
		return slog.LevelInfo
	case status >= http.StatusBadRequest:
		return slog.LevelWarn
	case isMonitoringOrAssetPath(route):
		return slog.LevelDebug
	}
	return slog.LevelInfo
}

// HeaderRequestID is the header field with the id of a request, in the request and in its answer.
const HeaderRequestID = "X-Request-Id"

const maxRequestID = 128

// requestID returns the client's request id if it has 1 to 128 printable ASCII characters, or
// else a new random one.
func requestID(r *http.Request) string {
	if v := r.Header[HeaderRequestID]; len(v) == 1 && v[0] != "" && len(v[0]) <= maxRequestID && isPrintableASCII(v[0]) {
		return v[0]
	}
	return strconv.FormatUint(rand.Uint64()|1<<63, 16) // always 16 digits, and no secret
}

// isPrintableASCII reports whether s has only printable ASCII characters.
func isPrintableASCII(s string) bool {
	return !strings.ContainsFunc(s, func(c rune) bool { return c < ' ' || c > '~' })
}

// Traces creates a span for each request, named "METHOD route". Its parent is the span in the
// request's traceparent field (W3C Trace Context). It must be the router's first middleware:
// chi sets the route on the request that this middleware passes on.
func (p *Pipeline) Traces() func(http.Handler) http.Handler {
	return otelhttp.NewMiddleware("",
		otelhttp.WithTracerProvider(p.config.Traces),
		otelhttp.WithPropagators(propagation.TraceContext{}),
		otelhttp.WithMeterProvider(noop.NewMeterProvider()), // /metrics has them
		otelhttp.WithFilter(func(r *http.Request) bool { return !isMonitoringOrAssetPath(r.URL.Path) }),
	)
}

// isMonitoringOrAssetPath reports whether a path is of a probe, of the metrics or of a web page's file.
func isMonitoringOrAssetPath(path string) bool {
	return path == "/livez" || path == "/readyz" || path == "/metrics" || strings.HasPrefix(path, web.FilesPath)
}

// annotateSpan adds the request id, the route and the problem code to the request's span. otelhttp
// sets the span's status.
func (p *Pipeline) annotateSpan(x *Exchange, r *http.Request) {
	span := trace.SpanFromContext(r.Context())
	if !span.IsRecording() {
		return
	}
	attrs := append(make([]attribute.KeyValue, 0, 4), attribute.String("request.id", x.id[0]))
	if path, whole := x.redactedPath(r); !whole {
		attrs = append(attrs, attribute.String("url.path", path)) // replaces the whole path, which otelhttp has set
	}
	if g := p.config.Gateway(); g.Cluster != "" {
		attrs = append(attrs, attribute.String("oncelog.gateway", g.Gateway), attribute.String("oncelog.cluster", g.Cluster))
	}
	if r.Pattern != "" {
		attrs = append(attrs, attribute.String("http.route", r.Pattern))
	}
	if x.code != "" {
		attrs = append(attrs, attribute.String("problem.code", x.code))
	}
	span.SetAttributes(attrs...)
}

// requestSpanContext returns the request's span or, if the server creates no spans, that of the client.
// It is slow, so call it only when a log line is written.
func requestSpanContext(r *http.Request) trace.SpanContext {
	ctx := r.Context()
	if own := trace.SpanContextFromContext(ctx); own.IsValid() || len(r.Header["Traceparent"]) == 0 {
		return own
	}
	return trace.SpanContextFromContext(propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(r.Header)))
}
