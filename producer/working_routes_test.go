package producer

import (
	"net/http"
	"testing"
)

func TestRouteOmitsNamesAndNumbers(t *testing.T) {
	for path, want := range map[string]string{
		"/limits":                               "GET/limits",
		"/topics":                               "GET/topics",
		"/topics/topics":                        "GET/topics/*",
		"/topics/a%2Fb/records":                 "GET/topics/*/records",
		"/topics/t/partitions/7/producers/4711": "GET/topics/*/partitions/*/producers/*",
		"/topics/t/consumers/c/dead-letters/retry": "GET/topics/*/consumers/*/dead-letters/retry",
		"/topics/t/source/keys/order-17":           "GET/topics/*/source/keys/*",
		"/producers/importer/bookmarks":            "GET/producers/*/bookmarks",
		"/snapshots/t/7/100/verify":                "GET/snapshots/*/*/*/verify",
	} {
		r := apiRequest{method: http.MethodGet, path: path}
		if got := string(r.appendRoute(nil)); got != want {
			t.Errorf("the route of %s is %s, want %s", path, got, want)
		}
	}
}

// BenchmarkWorkingRoute measures what the set of routes costs each successful request.
func BenchmarkWorkingRoute(b *testing.B) {
	var routes workingRoutes
	r := apiRequest{method: http.MethodPost, path: partitionPath("orders", 7, "batches")}

	b.ReportAllocs()
	for b.Loop() {
		routes.add(&r)
	}
}
