package server_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"
)

// BenchmarkSettings sets 1,000 pushes or sources, and compares the time of the last hundred with that of the first.
//
//	go test ./server -run '^$' -bench Settings -benchtime 5x
func BenchmarkSettings(b *testing.B) {
	const all, compared = 1000, 100
	for kind, request := range map[string][2]string{
		"pushes":  {"/topics/t0/consumers/c%d/push", `{"url":"http://127.0.0.1:1/"}`}, // without records, nothing is sent
		"sources": {"/topics/t%d/source", sourceSettings("github")},
	} {
		b.Run(kind, func(b *testing.B) {
			var first, last time.Duration
			for b.Loop() {
				e := newBoltEnv(b, withWebhooks)
				for i := range all {
					serveJSON(e.server, http.MethodPut, fmt.Sprint("/topics/t", i), `{}`)
				}

				for i := range all {
					began := time.Now()
					a := serveJSON(e.server, http.MethodPut, fmt.Sprintf(request[0], i), request[1])
					if a.Code != http.StatusCreated {
						b.Fatalf("status = %d, want 201: %s", a.Code, a.Body)
					}
					if i < compared {
						first += time.Since(began)
					} else if i >= all-compared {
						last += time.Since(began)
					}
				}
				e.server.Drain()
			}

			b.ReportMetric(0, "ns/op")
			b.ReportMetric(last.Seconds()/first.Seconds(), "last/first")
		})
	}
}
