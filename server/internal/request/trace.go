package request

import (
	"cmp"
	"net/http"
	"strings"
	"unicode/utf8"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// Traces returns middleware that creates a span named "METHOD route" for each request. The parent span comes
// from the traceparent header (W3C Trace Context). It must be the router's first middleware, because chi sets
// the route on the request that this middleware passes on.
func (p *Pipeline) Traces() func(http.Handler) http.Handler {
	return hideQueryFrom(otelhttp.NewMiddleware("",
		otelhttp.WithTracerProvider(p.config.Traces),
		otelhttp.WithPropagators(propagation.TraceContext{}),
		otelhttp.WithMeterProvider(noop.NewMeterProvider()), // request metrics are already exported at /metrics
		otelhttp.WithFilter(func(r *http.Request) bool { return !isMonitoringOrAssetPath(r.URL.Path) }),
	))
}

// hideQueryFrom lets a middleware see each request without its query, which only the next handler gets. otelhttp would
// copy the query into the span, and it may have a ticket or a search text.
func hideQueryFrom(middleware func(http.Handler) http.Handler) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			withoutQuery, url := *r, *r.URL
			url.RawQuery = ""
			withoutQuery.URL = &url

			restoreQuery := func(w http.ResponseWriter, passedOn *http.Request) {
				passedOn.URL = r.URL
				next.ServeHTTP(w, passedOn)
			}
			middleware(http.HandlerFunc(restoreQuery)).ServeHTTP(w, &withoutQuery)
		})
	}
}

// annotateSpan adds the request ID, route and error code to the request's trace span. otelhttp sets the span's
// status if the handler returns normally.
func (p *Pipeline) annotateSpan(x *Exchange, r *http.Request) {
	span := trace.SpanFromContext(r.Context())
	if !span.IsRecording() {
		return
	}

	attrs := append(make([]attribute.KeyValue, 0, 4), attribute.String("request.id", x.id[0]))
	if path, whole := x.redactedPath(r); !whole {
		// This overwrites the unredacted path that otelhttp has set.
		attrs = append(attrs, attribute.String("url.path", path))
	}
	if g := p.config.Gateway(); g.Cluster != "" {
		attrs = append(attrs,
			attribute.String("oncelog.gateway", g.Gateway),
			attribute.String("oncelog.cluster", g.Cluster))
	}
	if r.Pattern != "" {
		attrs = append(attrs, attribute.String("http.route", r.Pattern))
	}
	if x.code != "" {
		attrs = append(attrs, attribute.String("problem.code", x.code))
	}

	span.SetAttributes(attrs...)
	replaceInvalidUTF8(span)
}

// replaceInvalidUTF8 repairs the attributes that otelhttp has copied from the request, such as its User-Agent. OTLP
// allows only UTF-8, so one other byte would make the exporter drop the span's whole batch.
func replaceInvalidUTF8(span trace.Span) {
	readable, ok := span.(interface{ Attributes() []attribute.KeyValue })
	if !ok {
		return
	}

	var repaired []attribute.KeyValue
	for _, a := range readable.Attributes() {
		if a.Value.Type() == attribute.STRING && !utf8.ValidString(a.Value.AsString()) {
			repaired = append(repaired, a.Key.String(strings.ToValidUTF8(a.Value.AsString(), "\ufffd")))
		}
	}
	span.SetAttributes(repaired...)
}

// endAbortedSpan completes the span of a request that ends by panicking with [http.ErrAbortHandler]. The panic skips
// the code in otelhttp that sets the span's route and status, and would be recorded as an exception although it only
// closes the connection.
func endAbortedSpan(x *Exchange, r *http.Request) {
	span := trace.SpanFromContext(r.Context())
	if !span.IsRecording() {
		return
	}

	status := cmp.Or(x.status, statusClientGone)
	span.SetAttributes(attribute.Int("http.response.status_code", status))
	if x.truncated || status >= http.StatusInternalServerError {
		span.SetStatus(codes.Error, "")
	}
	if r.Pattern != "" {
		span.SetName(r.Method + " " + r.Pattern)
	}
	span.End()
}

// requestSpanContext returns the context of the server's span for r or, if there is none, the one in the
// client's traceparent header. It is slow, so call it only when a log line will be written.
func requestSpanContext(r *http.Request) trace.SpanContext {
	ctx := r.Context()
	if own := trace.SpanContextFromContext(ctx); own.IsValid() || len(r.Header["Traceparent"]) == 0 {
		return own
	}
	return trace.SpanContextFromContext(propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(r.Header)))
}
