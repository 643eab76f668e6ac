package endtoend

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// These benchmarks run a server process. Each alternates between a baseline and its subject, so that both run under
// the same conditions. Set TMPDIR to keep the store on a disk:
//
//	TMPDIR=/var/tmp go test ./cmd/oncelog/endtoend -run '^$' -bench Webhook -benchtime 5s

// kibEvent returns an event of 1 KiB.
func kibEvent(id string) string {
	head := `{"id":"` + id + `","object":"event","data":{"note":"`
	return head + strings.Repeat("x", 1024-len(head)-3) + `"}}`
}

// flood posts events with new ids from a number of connections, and returns how long that took.
func (s *hookSender) flood(url string, connections, events int) time.Duration {
	began := time.Now()
	var all sync.WaitGroup
	for c := range connections {
		all.Go(func() {
			for n := range events / connections {
				id := fmt.Sprintf("evt_%x_%d_%d", began.UnixNano(), c, n)
				if status, body, err := s.post(url, id, kibEvent(id), time.Now()); status/100 != 2 || err != nil {
					s.tb.Errorf("the webhook got %d %s, %v; want a 2xx status", status, body, err)
					return
				}
			}
		})
	}

	all.Wait()
	return time.Since(began)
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

// BenchmarkWebhookIntake compares /hooks/ with …/records and an Idempotency-Key. Both get the same requests, from 64
// connections. One preset has the event id in a header, the other in the body.
func BenchmarkWebhookIntake(b *testing.B) {
	const connections, events = 64, 3200
	for _, preset := range []string{"standard", "stripe"} {
		b.Run(preset, func(b *testing.B) {
			g, sender := newServerProcess(b), newHookSender(b, preset)
			g.createTopic("hooked", 1, openapi.TopicConfig{})
			g.createTopic("plain", 1, openapi.TopicConfig{})
			g.putSource("hooked", openapi.SourceSettings{Preset: preset})
			sender.flood(g.url+"/topics/plain/records", connections, events) // opens the connections

			var hooks, records time.Duration
			for b.Loop() {
				hooks += sender.flood(g.url+"/hooks/hooked", connections, events)
				records += sender.flood(g.url+"/topics/plain/records", connections, events)
			}
			reportRates(b, events, hooks, records)
		})
	}
}

// BenchmarkWebhookPush compares a push of a backlog in 8 partitions with a bare client that has 8 connections.
func BenchmarkWebhookPush(b *testing.B) {
	const partitions, events = 8, 16_000
	g := newServerProcess(b, "--push-allow", "127.0.0.1")
	g.createTopic("t", partitions, openapi.TopicConfig{})

	body := kibEvent("evt_1")
	for partition := range partitions {
		s := g.newManualProducer("t", partition)
		for seq := int64(0); seq < events/partitions; seq += 10 {
			s.mustSend(0, seq, slices.Repeat([]string{body}, 10)...)
		}
	}

	var arrived atomic.Int64
	done := make(chan struct{}, 1)
	url := promptTarget(b, func() {
		if arrived.Add(1)%events == 0 {
			done <- struct{}{}
		}
	})

	bare := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: partitions}}
	defer bare.CloseIdleConnections()
	post := func() {
		for range events / partitions {
			resp, err := bare.Post(url, "application/json", strings.NewReader(body))
			if err != nil {
				b.Error(err)
				arrived.Add(1)
				continue
			}
			resp.Body.Close()
		}
	}

	var pushed, posted time.Duration
	for n := 0; b.Loop(); n++ {
		began := time.Now()
		g.putPush("t", fmt.Sprint("consumer-", n), openapi.PushRequest{URL: url})
		<-done
		pushed += time.Since(began)

		began = time.Now()
		var all sync.WaitGroup
		for range partitions {
			all.Go(post)
		}
		all.Wait()
		posted += time.Since(began)
		<-done
	}
	reportRates(b, events, pushed, posted)
}

// BenchmarkWebhookDelay measures the time from the response to an append until the push's request arrives, and compares
// it with the time that the append took. The longer pause lets the push release its lease, so it has to claim again.
func BenchmarkWebhookDelay(b *testing.B) {
	for _, idle := range []time.Duration{50 * time.Millisecond, 2500 * time.Millisecond} {
		b.Run(idle.String(), func(b *testing.B) {
			g := newServerProcess(b, "--push-allow", "127.0.0.1")
			g.createTopic("t", 1, openapi.TopicConfig{})
			arrived := make(chan time.Time, 1)
			g.putPush("t", "shop", openapi.PushRequest{URL: promptTarget(b, func() { arrived <- time.Now() })})

			s := g.newManualProducer("t", 0)
			var appends, delays []time.Duration
			for seq := int64(0); b.Loop(); seq++ {
				time.Sleep(idle)
				began := time.Now()
				s.mustSend(0, seq, kibEvent("evt_1"))
				answered := time.Now()
				appends, delays = append(appends, answered.Sub(began)), append(delays, (<-arrived).Sub(answered))
			}

			median := func(all []time.Duration) float64 {
				return 1000 * slices.Sorted(slices.Values(all))[len(all)/2].Seconds()
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(median(delays), "median-ms")
			b.ReportMetric(median(appends), "append-median-ms")
			b.ReportMetric(median(delays)/median(appends), "ratio")
		})
	}
}

// BenchmarkWebhookIdle measures the processor time of a server with 1,000 pushes that have nothing to send, as a share
// of one core. The baseline is a server beside it with the same topics. An idle push claims once a minute, so this needs
// -benchtime 60s or more.
func BenchmarkWebhookIdle(b *testing.B) {
	with, without := newServerProcess(b, "--push-allow", "127.0.0.1"), newServerProcess(b)
	url := promptTarget(b, func() { b.Error("an idle push has sent a request") })
	for n := range 1000 {
		topic := fmt.Sprint("t", n)
		without.createTopic(topic, 1, openapi.TopicConfig{})
		with.createTopic(topic, 1, openapi.TopicConfig{})
		with.putPush(topic, "shop", openapi.PushRequest{URL: url})
	}

	used := func(g *serverProcess) float64 {
		metrics, err := g.client.Metrics(b.Context())
		found := regexp.MustCompile(`(?m)^process_cpu_seconds_total (.*)`).FindSubmatch(metrics)
		if found == nil {
			b.Fatalf("the metrics lack process_cpu_seconds_total (error: %v)", err)
		}
		seconds, _ := strconv.ParseFloat(string(found[1]), 64)
		return seconds
	}

	subject, baseline := used(with), used(without)
	for b.Loop() {
		time.Sleep(time.Second)
	}

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(100*(used(with)-subject)/b.Elapsed().Seconds(), "%core")
	b.ReportMetric(100*(used(without)-baseline)/b.Elapsed().Seconds(), "baseline-%core")
}
