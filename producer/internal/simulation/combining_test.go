package simulation

import (
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/producer/internal/combinetest"
)

// This is TestSimulation with every first attempt of a small batch on POST /appends.
func TestSimulationWithCombinedRequests(t *testing.T) {
	t.Parallel()
	forEachSeed(t, 8, func(t *testing.T, seed uint64) {
		var combined atomic.Int64
		simulate(t, seed, func(w *world) { w.combinedRequests = &combined })
		if combined.Load() == 0 {
			t.Error("no producer has used POST /appends")
		}
	})
}

// producerTransport returns the link as the transport of a producer.
func (l *link) producerTransport() http.RoundTripper {
	if l.w.combinedRequests == nil {
		return l
	}
	return combinetest.Transport{RoundTripper: countingLink{l}, Forced: true}
}

// A countingLink counts the requests to POST /appends.
type countingLink struct{ *link }

func (l countingLink) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/appends" {
		l.w.combinedRequests.Add(1)
	}
	return l.link.RoundTrip(r)
}
