package server_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/oncelog/oncelog/openapi"
)

// Every number on the status page has a metric with the same value and a conventional name. The set-up makes them
// nonzero, so that the comparison means something.
func TestMetricsMatchTheStatusPage(t *testing.T) {
	t.Parallel()
	e := newEnvWithAllMetrics(t)
	event, status := currentSampleAndStatus(t, e)
	problems, err := testutil.GatherAndLint(e.server.Registry())
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("lint problem in %s: %s", p.Metric, p.Text)
	}

	shown := map[string]map[string]string{ // metric names, by part of the event and by field
		"totals": {
			"Appends": "oncelog_batches_stored_total", "Records": "oncelog_records_stored_total",
			"Bytes":      "oncelog_stored_bytes_total",
			"Duplicates": "oncelog_batches_duplicate_total", "Held": "oncelog_batches_held_total",
			"Gaps": "oncelog_gaps_lasting_total", "Fenced": "oncelog_batches_fenced_total",
			"Reused":  "oncelog_batches_reused_total",
			"Refused": "oncelog_appends_refused_total",
		},
		"store": {
			"Bytes": "oncelog_store_size_bytes", "FreeBytes": "oncelog_store_free_bytes",
			"DiskFreeBytes": "oncelog_disk_free_bytes",
		},
		"event": {"Streams": "oncelog_event_streams", "Parked": "oncelog_batches_parked"},
	}
	// TestTotalsOfWebhooks covers the first four. The metric for AllocatedBytes leaves out the journal, and RecordBytes
	// has none.
	others := []string{"HooksRefused", "Delivered", "Failed", "DeadLetters", "AllocatedBytes", "RecordBytes"}
	values := metricValues(t, e)

	for part, of := range map[string]any{"totals": event.Totals, "store": event.Store, "event": event} {
		v := reflect.ValueOf(of)
		for i := range v.NumField() {
			field := reflect.Indirect(v.Field(i))
			if field.Kind() != reflect.Int64 || slices.Contains(others, v.Type().Field(i).Name) {
				continue
			}

			name, ok := shown[part][v.Type().Field(i).Name]
			if !ok {
				t.Errorf("the test knows no metric for the field %s.%s", part, v.Type().Field(i).Name)
				continue
			}

			mayDiffer := strings.HasPrefix(name, "oncelog_disk_") // other processes write to the disk too

			// No batch is held any more, and the gap is not 30 seconds old yet.
			mayBeZero := name == "oncelog_batches_parked" || name == "oncelog_gaps_lasting_total"
			got := values[name]
			if got == 0 && !mayBeZero {
				t.Errorf("%s = 0, want a nonzero value", name)
			}
			if got != float64(field.Int()) && !mayDiffer {
				t.Errorf("%s = %v, want %d as on the status page", name, got, field.Int())
			}
		}
	}

	for tries := 10; ; tries-- { // a slow disk is a finding that comes and goes
		needed := slices.DeleteFunc(status.Findings, func(f openapi.Finding) bool { return f.Level == "over" })
		n, reported := float64(len(needed)), metricValues(t, e)["oncelog_findings"]
		if n > 0 && reported == n {
			break
		} else if tries == 0 {
			t.Fatalf("oncelog_findings = %v, want the status page's %v, and more than 0", reported, n)
		}
		_, status = currentSampleAndStatus(t, e)
	}

	for _, name := range []string{
		"oncelog_commit_duration_seconds", "oncelog_http_request_duration_seconds", "oncelog_producers",
		"oncelog_producer_tombstones", "oncelog_producers_expired_total",
	} {
		if values[name] == 0 {
			t.Errorf("%s = 0, want a nonzero value", name)
		}
	}
}
