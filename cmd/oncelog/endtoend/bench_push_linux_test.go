package endtoend

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// startServerWithPushBacklog starts a server whose topic t has events of 1 KiB from 1,000 customers, in one partition. program is the
// server's binary, or "" for the current one.
func startServerWithPushBacklog(b *testing.B, program string, events int) *serverProcess {
	b.Helper()
	g := newUnstartedServer(b, "--push-allow", "127.0.0.1")
	g.program = program
	g.start()
	g.createTopic("t", 1, openapi.TopicConfig{})
	for first := 0; first < events; first += 100 {
		g.appendRecords("t", 0, customerRecords(first, min(100, events-first), 1000, strings.Repeat(" ", 1020))...)
	}
	return g
}

// BenchmarkPushAgainstRelease pushes one partition without failures, alternately with the current program and the one
// that ONCELOG_RELEASE names. The receiver responds at once, or takes 200 ms.
//
// Run it with -benchtime 3x.
func BenchmarkPushAgainstRelease(b *testing.B) {
	program := os.Getenv("ONCELOG_RELEASE")
	if program == "" {
		b.Skip("ONCELOG_RELEASE does not name the program of a release")
	}

	for _, takes := range []time.Duration{0, 200 * time.Millisecond} {
		for _, concurrency := range []int{1, 16, 64} {
			b.Run(fmt.Sprintf("%v/%d", takes, concurrency), func(b *testing.B) {
				events := 5000
				if takes > 0 {
					events = 5 * concurrency
				}
				comparePushesWithRelease(b, program, events, concurrency, takes)
			})
		}
	}
}

func comparePushesWithRelease(b *testing.B, program string, events, concurrency int, takes time.Duration) {
	b.Helper()
	today, release := startServerWithPushBacklog(b, "", events), startServerWithPushBacklog(b, program, events)
	var arrived atomic.Int64
	done := make(chan struct{}, 1)
	url := promptTarget(b, func() {
		time.Sleep(takes)
		if arrived.Add(1)%int64(events) == 0 {
			done <- struct{}{}
		}
	})

	took := map[*serverProcess]time.Duration{}
	for b.Loop() {
		for _, g := range []*serverProcess{today, release, release, today} {
			began := time.Now()
			g.putPush("t", fmt.Sprint("consumer-", arrived.Load()), openapi.PushRequest{URL: url, Concurrency: &concurrency})
			<-done
			took[g] += time.Since(began)
		}
	}
	reportRates(b, 2*events, took[today], took[release])
}

// promptTarget starts a receiver that calls arrived for each request, and then responds at once.
func promptTarget(b *testing.B, arrived func()) string {
	b.Helper()
	target := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		arrived()
	}))
	b.Cleanup(target.Close)
	return target.URL
}

func reportRates(b *testing.B, events int, subject, baseline time.Duration) {
	b.Helper()
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(events*b.N)/subject.Seconds(), "events/s")
	b.ReportMetric(float64(events*b.N)/baseline.Seconds(), "baseline-events/s")
	b.ReportMetric(baseline.Seconds()/subject.Seconds(), "ratio")
}
