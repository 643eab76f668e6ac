package webhook_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestReusedIDOfAnElementIsFound(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.putSource(openapi.SourceSettings{Preset: "stripe", IdempotencyKeyFrom: "each:/type"})
		for n := range 4 {
			w.wantPastFindings("")
			_, err := w.deliver("stripe", "", fmt.Sprintf(`[{"type":"retried"},{"type":"paid","n":%d}]`, n))
			w.must(err)
		}
		if f := w.wantFindings("hook-id-reused")[0]; f.Times != 3 {
			w.t.Errorf("got the finding %+v, want it counted 3 times", f)
		}
	})
}

// Each event of a request has the kept headers, unless that would multiply the size of a small request.
func TestKeptHeadersOfManyEvents(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.putSource(openapi.SourceSettings{Preset: "stripe", IdempotencyKeyFrom: "each:", KeepHeaders: []string{"x-long"}})
		var many []string
		for n := range 600 {
			many = append(many, fmt.Sprint(n))
		}

		for _, body := range []string{`["a","b"]`, "[" + strings.Join(many, ",") + "]"} {
			_, err := w.deliver("stripe", "", body, "X-Long", strings.Repeat("x", 8000))
			w.must(err)
		}

		for i, r := range w.records("t")[:4] {
			if (len(r.Headers) > 1) != (i < 3) { // all have the header of their event
				w.t.Errorf("record %d has %d headers, want the kept header only in the first 3 records",
					i, len(r.Headers))
			}
		}
	})
}
