package webhook_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestReusedIDOfAnElementIsFound(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.source(openapi.SourceSettings{Preset: "stripe", IdempotencyKeyFrom: "each:/type"})
		for n := range 4 {
			w.over("")
			_, err := w.deliver("stripe", "", fmt.Sprintf(`[{"type":"retried"},{"type":"paid","n":%d}]`, n))
			w.must(err)
		}
		if f := w.finds("hook-id-reused")[0]; f.Times != 3 {
			w.t.Errorf("%+v", f)
		}
	})
}

// TestKeptHeadersOfManyEvents: each event has them, unless that would multiply a small request.
func TestKeptHeadersOfManyEvents(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.source(openapi.SourceSettings{Preset: "stripe", IdempotencyKeyFrom: "each:", KeepHeaders: []string{"x-long"}})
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
				w.t.Errorf("record %d has %d headers", i, len(r.Headers))
			}
		}
	})
}
