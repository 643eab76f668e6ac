package bench

import (
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Result holds the throughput and latency measured for one kind of request.
type Result struct {
	Seconds  float64 `json:"seconds"`
	Requests int64   `json:"requests"`
	Records  int64   `json:"records"`
	Bytes    int64   `json:"bytes"`
	// Refused counts the requests that the server rejected and that were then retried. A request's latency
	// includes all of its attempts.
	Refused int64 `json:"refused"`

	RequestsPerSecond float64 `json:"requestsPerSecond"`
	RecordsPerSecond  float64 `json:"recordsPerSecond"`
	BytesPerSecond    float64 `json:"bytesPerSecond"`

	P50Ms     float64 `json:"p50Ms"`
	P99Ms     float64 `json:"p99Ms"`
	LongestMs float64 `json:"longestMs"`
}

// requestStats accumulates the latencies and totals of the requests on one connection.
type requestStats struct {
	latencies      *hdrhistogram.Histogram // request latencies in microseconds
	records, bytes int64
	refused        int64
}

// newRequestStats returns empty statistics. The latency histogram keeps only two significant digits, because
// with three, the histograms of many connections would fill the CPU cache.
func newRequestStats() requestStats {
	return requestStats{latencies: hdrhistogram.New(1, (2 * requestTimeout).Microseconds(), 2)}
}

func (t *requestStats) recordRequest(took time.Duration, records, bytes int64) {
	// RecordValue cannot fail, because the latency is clamped to the histogram's range.
	_ = t.latencies.RecordValue(min(max(took.Microseconds(), 1), t.latencies.HighestTrackableValue()))
	t.records += records
	t.bytes += bytes
}

// summarizeStats merges the statistics of all connections, and computes rates and latency percentiles. took is
// the duration of the measurement.
func summarizeStats(stats []requestStats, took time.Duration) *Result {
	all := newRequestStats()
	r := &Result{Seconds: took.Seconds()}
	for _, t := range stats {
		all.latencies.Merge(t.latencies)
		r.Records += t.records
		r.Bytes += t.bytes
		r.Refused += t.refused
	}

	r.Requests = all.latencies.TotalCount()
	if r.Requests == 0 {
		return r
	}

	r.RequestsPerSecond = float64(r.Requests) / r.Seconds
	r.RecordsPerSecond = float64(r.Records) / r.Seconds
	r.BytesPerSecond = float64(r.Bytes) / r.Seconds
	ms := func(microseconds int64) float64 { return float64(microseconds) / 1000 }
	r.P50Ms = ms(all.latencies.ValueAtQuantile(50))
	r.P99Ms = ms(all.latencies.ValueAtQuantile(99))
	r.LongestMs = ms(all.latencies.Max())
	return r
}
