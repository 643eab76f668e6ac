package main

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// traceFlushTimeout is how long the process waits at its end to send the last spans. The store is
// closed by then.
const traceFlushTimeout = 5 * time.Second

// setUpTracing sends spans to a collector over OTLP/HTTP, as configured by the standard environment
// variables of OpenTelemetry. provider is nil if they name no endpoint; requests then have no
// overhead. flush sends the last spans.
//
// The SDK reads OTEL_TRACES_SAMPLER, OTEL_BSP_*, OTEL_SERVICE_NAME and
// OTEL_RESOURCE_ATTRIBUTES, the exporter OTEL_EXPORTER_OTLP_*.
func setUpTracing(ctx context.Context, log *slog.Logger) (provider trace.TracerProvider, flush func(context.Context)) {
	off := func(context.Context) {}
	endpoint := cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"), os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT"))
	if endpoint == "" || os.Getenv("OTEL_TRACES_EXPORTER") == "none" || strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") {
		return nil, off
	}
	// The SDK has no other place for what goes wrong later.
	otel.SetLogger(logr.FromSlogHandler(log.Handler()))
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		log.WarnContext(ctx, "spans were lost", slog.Any("error", err))
	}))
	warnAboutUnsupportedOTelVars(ctx, log)
	exporter, err := otlptracehttp.New(ctx)
	if err != nil {
		log.WarnContext(ctx, "no traces", slog.Any("error", err))
		return nil, off
	}
	p := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter), sdktrace.WithResource(newTracingResource(ctx, log)))
	log.InfoContext(ctx, "traces are on")
	return p, func(ctx context.Context) {
		limited, cancel := context.WithTimeout(ctx, traceFlushTimeout)
		defer cancel()
		if err := p.Shutdown(limited); err != nil {
			log.WarnContext(ctx, "spans were lost", slog.Any("error", err))
		}
	}
}

// warnAboutUnsupportedOTelVars warns of standard variables that ask for what the server cannot do.
func warnAboutUnsupportedOTelVars(ctx context.Context, log *slog.Logger) {
	const protocols = "http/protobuf, http/json"
	for _, v := range []struct{ name, supported string }{
		{"OTEL_EXPORTER_OTLP_PROTOCOL", protocols},
		{"OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", protocols},
		{"OTEL_TRACES_EXPORTER", "otlp"},
		{"OTEL_PROPAGATORS", "tracecontext, baggage"}, // baggage only matters to programs that pass it on
	} {
		asked := strings.Fields(strings.ReplaceAll(strings.ToLower(os.Getenv(v.name)), ",", " "))
		if slices.ContainsFunc(asked, func(a string) bool { return !slices.Contains(strings.Split(v.supported, ", "), a) }) {
			log.WarnContext(ctx, "a variable of OpenTelemetry has a value that is not supported, and is ignored",
				slog.String("variable", v.name), slog.String("value", os.Getenv(v.name)), slog.String("supported", v.supported))
		}
	}
}

// newTracingResource gives the attributes of this server. The environment can override them.
func newTracingResource(ctx context.Context, log *slog.Logger) *resource.Resource {
	r, err := resource.New(ctx,
		resource.WithAttributes(attribute.String("service.name", "oncelog"), attribute.String("service.version", readBuildInfo().version)),
		resource.WithTelemetrySDK(), resource.WithHost(), resource.WithFromEnv(),
	)
	if err != nil { // and r has what could be found out
		log.WarnContext(ctx, "traces lack some of the attributes that describe the server", slog.Any("error", err))
	}
	return r
}
