package endtoend

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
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
	g.createTopic("dead", 1, openapi.TopicConfig{})
	for first := 0; first < events; first += 100 {
		g.appendRecords("t", 0, customerRecords(first, min(100, events-first), 1000, strings.Repeat(" ", 1020))...)
	}
	return g
}

// slowTarget starts a receiver that takes 200 ms, and counts what it accepts. Unless status is 0, it refuses the
// records of failingCustomer with that status.
func slowTarget(b *testing.B, status int) (url string, accepted *atomic.Int64) {
	b.Helper()
	accepted = new(atomic.Int64)
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(200 * time.Millisecond)
		if status != 0 && r.Header.Get("Oncelog-Key") == failingCustomer {
			w.WriteHeader(status)
		} else {
			accepted.Add(1)
		}
	}))
	b.Cleanup(target.Close)
	return target.URL, accepted
}

// BenchmarkPushConcurrency measures the rate to a receiver that takes 200 ms, and its share of the rate that the
// concurrency allows. An iteration is a second, and the backlog lasts for a minute.
//
// Run it with -benchtime 8s.
func BenchmarkPushConcurrency(b *testing.B) {
	for _, concurrency := range []int{16, 64} {
		for _, status := range []int{0, http.StatusInternalServerError} {
			b.Run(fmt.Sprintf("%d/failing=%t", concurrency, status != 0), func(b *testing.B) {
				g := startServerWithPushBacklog(b, "", 20_000)
				url, accepted := slowTarget(b, status)
				g.putPush("t", "shop", openapi.PushRequest{URL: url, Concurrency: &concurrency, DeadLetterTopic: "dead"})
				time.Sleep(300 * time.Millisecond) // start measuring between two bursts of responses
				before := accepted.Load()
				for b.Loop() {
					time.Sleep(time.Second)
				}

				rate := float64(accepted.Load()-before) / b.Elapsed().Seconds()
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(rate, "events/s")
				b.ReportMetric(rate/float64(5*concurrency), "ratio")
				g.stop() // before its receiver
			})
		}
	}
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

// BenchmarkPushBesideAnImport measures how long other customers' events wait while one customer stores 100,000 records, at
// concurrency 16 and with a receiver that takes 200 ms. The first of those events comes right behind the import.
//
// Run it with -benchtime 10x.
func BenchmarkPushBesideAnImport(b *testing.B) {
	g, arrived := startServerWithPushBacklog(b, "", 0), make(chan struct{}, 1)
	target := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		time.Sleep(200 * time.Millisecond)
		if r.Header.Get("Oncelog-Key") != "cus_0" {
			arrived <- struct{}{}
		}
	}))
	b.Cleanup(target.Close)

	g.putPush("t", "shop", openapi.PushRequest{URL: target.URL, Concurrency: new(16)})
	for first := 0; first < 100_000; first += 500 {
		g.appendRecords("t", 0, customerRecords(first, 500, 1, strings.Repeat(" ", 1020))...)
	}

	var longest time.Duration
	for b.Loop() {
		began := time.Now()
		g.appendRecords("t", 0, customerRecords(1, 1, 2, "")...)
		<-arrived
		longest = max(longest, time.Since(began))
	}

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(longest.Milliseconds()), "ms-at-most")
	g.stop()
}

// BenchmarkPushLetters measures dead letters with the bucket 40 ms away, while a receiver refuses one record in four.
func BenchmarkPushLetters(b *testing.B) {
	const letters = 500
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(20 * time.Millisecond)
		if offset, _ := strconv.Atoi(r.Header.Get("Oncelog-Offset")); offset%4 == 0 {
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	b.Cleanup(target.Close)

	prepare := func(l *latencySetup, _ int) func() {
		g, _ := l.server(1, 1, 4*letters)
		g.createTopic("dead", 1, openapi.TopicConfig{})
		return func() {
			g.putPush("t0", "shop", openapi.PushRequest{
				URL: target.URL, Concurrency: new(16), DeadLetterTopic: "dead", MaxAttempts: new(1),
			})
			for lag := int64(1); lag > 0; time.Sleep(10 * time.Millisecond) {
				c, err := g.client.Consumer(b.Context(), "t0", "shop")
				l.must(err)
				lag = c.Lag
			}
		}
	}

	var took time.Duration
	for b.Loop() {
		took += (&latencySetup{b: b, far: "bucket"}).time(prepare, letters)
	}

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(b.N*letters)/took.Seconds(), "letters/s")
}

// BenchmarkPushMemory compares the most memory that two servers take, without mapped files, while they push 10,000 and
// 100,000 waiting records at concurrency 64 past a failing customer. The smaller backlog lasts for 30 seconds.
//
// Run it with -benchtime 25s. A shorter run measures mostly garbage that has not been collected yet.
func BenchmarkPushMemory(b *testing.B) {
	url, _ := slowTarget(b, http.StatusInternalServerError)
	small, large := startServerWithPushBacklog(b, "", 10_000), startServerWithPushBacklog(b, "", 100_000)
	for _, g := range []*serverProcess{small, large} {
		g.restart(false) // which frees what the appends have used
	}

	most := map[*serverProcess]float64{}
	for _, g := range []*serverProcess{small, large} {
		g.putPush("t", "shop", openapi.PushRequest{URL: url, Concurrency: new(64)})
	}

	for b.Loop() {
		time.Sleep(100 * time.Millisecond)
		for _, g := range []*serverProcess{small, large} {
			most[g] = max(most[g], g.anonymousMemory())
		}
	}

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(most[small], "MiB-10k")
	b.ReportMetric(most[large], "MiB-100k")
	b.ReportMetric(most[large]/most[small], "ratio")
	small.stop()
	large.stop()
}

// anonymousMemory returns the MiB that the server has in memory, without mapped files.
func (g *serverProcess) anonymousMemory() float64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", g.cmd.Process.Pid))
	kib, _ := strconv.ParseFloat(string(regexp.MustCompile(`RssAnon:\s+(\d+)`).FindSubmatch(status)[1]), 64)
	return kib / 1024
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
