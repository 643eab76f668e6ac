package main

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

func TestUnsupportedVariablesAreNamed(t *testing.T) {
	for _, c := range []struct {
		name, value string
		warns       bool
	}{
		{"OTEL_EXPORTER_OTLP_PROTOCOL", "grpc", true},
		{"OTEL_EXPORTER_OTLP_PROTOCOL", "http/json", false},
		{"OTEL_PROPAGATORS", "tracecontext,b3", true},
		{"OTEL_PROPAGATORS", "tracecontext, baggage", false},
	} {
		t.Run(c.value, func(t *testing.T) {
			t.Setenv(c.name, c.value)

			var lines bytes.Buffer
			warnAboutUnsupportedOTelVars(t.Context(), slog.New(slog.NewTextHandler(&lines, nil)))

			if strings.Contains(lines.String(), c.name) != c.warns {
				t.Errorf("got the log %q, want a warning about %s: %t", &lines, c.name, c.warns)
			}
		})
	}
}
