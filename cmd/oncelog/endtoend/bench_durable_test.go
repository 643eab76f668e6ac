package endtoend

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// BenchmarkDurableFirstWrite measures a producer's first write after a restart, in a stream of 60,000 records and in one
// that is ten times as long.
func BenchmarkDurableFirstWrite(b *testing.B) {
	g := newServerProcess(b, "--durable-streams")

	next := map[string]int{}
	timeRequest := func(method, stream, body string, want int) float64 {
		r, _ := http.NewRequestWithContext(b.Context(), method, g.url+"/v1/stream/"+stream, strings.NewReader(body))
		r.Header = http.Header{"Content-Type": {"application/json"}}
		if method == http.MethodPost {
			r.Header["Producer-Id"] = []string{"p"}
			r.Header["Producer-Epoch"] = []string{"0"}
			r.Header["Producer-Seq"] = []string{strconv.Itoa(next[stream])}
			next[stream]++
		}
		start := time.Now()
		response, err := http.DefaultClient.Do(r)
		if err != nil || response.Body.Close() != nil || response.StatusCode != want {
			b.Fatalf("%s %s = %+v, %v; want the status %d", method, stream, response, err, want)
		}
		return time.Since(start).Seconds()
	}

	records := "[" + strings.Repeat(`"`+strings.Repeat("v", 100)+`",`, 5999) + "0]"
	for stream, writes := range map[string]int{"warm-up": 0, "short": 10, "long": 100} {
		timeRequest(http.MethodPut, stream, "", http.StatusCreated)
		for range writes {
			timeRequest(http.MethodPost, stream, records, http.StatusOK)
		}
	}

	var short, long []float64
	for b.Loop() {
		g.restart(false)
		timeRequest(http.MethodPost, "warm-up", "0", http.StatusOK) // the first write after a start also marks the file as open
		short = append(short, timeRequest(http.MethodPost, "short", "0", http.StatusOK))
		long = append(long, timeRequest(http.MethodPost, "long", "0", http.StatusOK))
	}

	b.ReportMetric(1000*medianOfFloats(short), "short-ms")
	b.ReportMetric(1000*medianOfFloats(long), "long-ms")
}

func medianOfFloats(values []float64) float64 {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}
