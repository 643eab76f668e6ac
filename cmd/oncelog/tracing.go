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

// traceFlushTimeout is how long the process waits on exit to export the remaining spans. The store is already
// closed by then.
const traceFlushTimeout = 5 * time.Second

// setUpTracing exports spans to a collector over OTLP/HTTP, as configured by the standard OpenTelemetry
// environment variables. If they name no endpoint or disable tracing, provider is nil and requests have no
// tracing overhead. flush exports the remaining spans.
//
// The SDK reads OTEL_TRACES_SAMPLER, OTEL_BSP_*, OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES. The exporter
// reads OTEL_EXPORTER_OTLP_*.
func setUpTracing(ctx context.Context, log *slog.Logger) (provider trace.TracerProvider, flush func(context.Context)) {
	off := func(context.Context) {}
	endpoint := cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"), os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT"))
	isDisabled := os.Getenv("OTEL_TRACES_EXPORTER") == "none" ||
		strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true")
	if endpoint == "" || isDisabled {
		return nil, off
	}

	// The OpenTelemetry SDK reports background errors only through its global logger and error handler.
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

// warnAboutUnsupportedOTelVars logs a warning for each OpenTelemetry variable that selects an unsupported
// protocol, exporter or propagator.
func warnAboutUnsupportedOTelVars(ctx context.Context, log *slog.Logger) {
	const protocols = "http/protobuf, http/json"
	for _, v := range []struct{ name, supported string }{
		{"OTEL_EXPORTER_OTLP_PROTOCOL", protocols},
		{"OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", protocols},
		{"OTEL_TRACES_EXPORTER", "otlp"},
		// "baggage" causes no warning, because that propagator matters only to programs that forward baggage to
		// other services.
		{"OTEL_PROPAGATORS", "tracecontext, baggage"},
	} {
		asked := strings.Fields(strings.ReplaceAll(strings.ToLower(os.Getenv(v.name)), ",", " "))
		isUnsupported := func(a string) bool { return !slices.Contains(strings.Split(v.supported, ", "), a) }
		if slices.ContainsFunc(asked, isUnsupported) {
			log.WarnContext(ctx, "a variable of OpenTelemetry has a value that is not supported, and is ignored",
				slog.String("variable", v.name), slog.String("value", os.Getenv(v.name)),
				slog.String("supported", v.supported))
		}
	}
}

// newTracingResource returns the OpenTelemetry resource attributes of this server. Environment variables can
// override them.
func newTracingResource(ctx context.Context, log *slog.Logger) *resource.Resource {
	r, err := resource.New(ctx,
		resource.WithAttributes(attribute.String("service.name", "oncelog"),
			attribute.String("service.version", readBuildInfo().version)),
		resource.WithTelemetrySDK(), resource.WithHost(), resource.WithFromEnv(),
	)
	if err != nil { // on error, r still holds the attributes that could be detected
		log.WarnContext(ctx, "traces lack some of the attributes that describe the server", slog.Any("error", err))
	}
	return r
}
