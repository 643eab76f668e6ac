package bench

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/producer"
)

var (
	streams   = flag.Int("streams", 100_000, "how many streams BenchmarkManyStreams makes, in steps of 1000")
	followers = flag.Int("followers", 1000, "how many streams BenchmarkFollowers follows")
)

// BenchmarkManyStreams creates, writes, closes and reads streams of 20 records, and lets them expire. It compares the
// last thousand to the first, and the memory after all of them to that after the first thousand. Run it with
// -benchtime 1x.
func BenchmarkManyStreams(b *testing.B) {
	const step = 1000
	server := startServer(b, programPath(b), b.TempDir(), "--stream-prefix", "chat.=5s")
	writer, err := producer.New(server.URL, producer.WithLinger(0))
	must(b, err)

	type figures struct{ seconds, processor, serverKiB, clientKiB float64 }
	measure := func(from int) (f figures) {
		server.awaitExpiry()
		began, busy := time.Now(), server.cpuTime()
		must(b, runStreams(b.Context(), writer, from, from+step))
		f.seconds = time.Since(began).Seconds()
		server.awaitExpiry()
		f.processor = (server.cpuTime() - busy).Seconds()
		f.serverKiB, f.clientKiB = float64(server.memoryKiB("RssAnon")), liveKiB()
		return f
	}

	first := measure(0)
	must(b, runStreams(b.Context(), writer, step, *streams-step))
	last := measure(*streams - step)
	must(b, writer.Close(b.Context()))

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(step/last.seconds, "streams/s")
	b.ReportMetric(last.seconds/first.seconds, "time-ratio")
	b.ReportMetric(last.processor/first.processor, "processor-ratio")
	b.ReportMetric(last.serverKiB/1024, "server-MiB")
	b.ReportMetric(last.serverKiB/first.serverKiB, "server-memory-ratio")
	b.ReportMetric(last.clientKiB/1024, "client-MiB")
	b.ReportMetric(last.clientKiB/first.clientKiB, "client-memory-ratio")
}

// runStreams runs the streams with the numbers in [from, to), many at once.
func runStreams(ctx context.Context, writer *producer.Producer, from, to int) error {
	work, ctx := errgroup.WithContext(ctx)
	work.SetLimit(50)
	for n := from; n < to && ctx.Err() == nil; n++ {
		work.Go(func() error { return runStream(ctx, writer, fmt.Sprint("chat.", n)) })
	}
	return work.Wait()
}

// runStream sends each record separately, like the chunks of a streamed chat reply.
func runStream(ctx context.Context, writer *producer.Producer, topic string) error {
	const records = 20
	for range records {
		record := producer.Record{Topic: topic, Value: []byte("a few words of an answer")}
		if _, err := writer.Send(ctx, record).Wait(ctx); err != nil {
			return err
		}
	}

	if err := writer.CloseTopic(ctx, topic); err != nil {
		return err
	}
	list, err := writer.Client().TopicRecords(ctx, topic, producer.Read{})
	if err == nil && (len(list.Records) != records || !list.Closed) {
		err = fmt.Errorf("topic %s has %d records, closed: %t; want %d and closed",
			topic, len(list.Records), list.Closed, records)
	}
	return err
}

// awaitExpiry returns when only the server's own topic is left.
func (p *serverProcess) awaitExpiry() {
	for began := time.Now(); time.Since(began) < requestTimeout; time.Sleep(100 * time.Millisecond) {
		list, err := p.Client.Topics(p.b.Context(), producer.Page{Limit: 2})
		if must(p.b, err); len(list.Items) == 1 {
			return
		}
	}
	p.b.Fatalf("the streams have not expired after %v", requestTimeout)
}

// liveKiB returns the memory that this process uses, without garbage.
func liveKiB() float64 {
	runtime.GC()
	runtime.GC() // pools keep their contents for one collection
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc+m.StackInuse) / 1024
}

// BenchmarkFollowers gives each of many streams a follower with an event stream, and one record a second. It measures
// the time from the response to an append until the follower has the record, which is 0 if the follower is first. Run
// it with -benchtime 1x.
func BenchmarkFollowers(b *testing.B) {
	const records = 10
	server := startServer(b, programPath(b), b.TempDir(), "--stream-prefix", "chat.")
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: *followers}}
	defer client.CloseIdleConnections()

	total := *followers * records
	sent, responded, arrived := make([]time.Time, total), make([]time.Time, total), make([]time.Time, total)
	work, ctx := errgroup.WithContext(b.Context())
	start := time.Now().Add(2 * time.Second) // when all followers are waiting
	for n := range *followers {
		url, first := fmt.Sprint(server.URL, "/topics/chat.", n, "/records"), n*records
		work.Go(func() error { return followToEnd(ctx, client, url, arrived[first:][:records]) })
		work.Go(func() error {
			for i := range records {
				stagger := time.Duration(n) * time.Second / time.Duration(*followers)
				time.Sleep(time.Until(start.Add(time.Duration(i)*time.Second + stagger)))
				sent[first+i] = time.Now()
				resp, err := sendRequest(ctx, client, http.MethodPost, fmt.Sprint(url, "?close=", i == records-1), "piece")
				if err != nil {
					return err
				}
				responded[first+i] = time.Now()
				if _, err = io.Copy(io.Discard, resp.Body); errors.Join(err, resp.Body.Close()) != nil {
					return err
				}
			}

			return nil
		})
	}

	must(b, work.Wait())

	b.ReportMetric(0, "ns/op")
	for name, from := range map[string][]time.Time{"answer": responded, "request": sent} {
		var delays []time.Duration
		for i := range arrived {
			delays = append(delays, max(arrived[i].Sub(from[i]), 0))
		}
		slices.Sort(delays)
		b.ReportMetric(delays[len(delays)/2].Seconds()*1000, "p50-ms-after-"+name)
		b.ReportMetric(delays[len(delays)*99/100].Seconds()*1000, "p99-ms-after-"+name)
	}
}

// sendRequest sends a request, and returns an error unless the status is 200.
func sendRequest(ctx context.Context, client *http.Client, method, url, body string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", "text/event-stream")
	resp, err := client.Do(req)
	if err == nil && resp.StatusCode != http.StatusOK {
		return nil, errors.Join(fmt.Errorf("%s %s: %s", method, url, resp.Status), resp.Body.Close())
	}
	return resp, err
}

// followToEnd notes when each record of a stream arrives.
func followToEnd(ctx context.Context, client *http.Client, url string, arrived []time.Time) error {
	resp, err := sendRequest(ctx, client, http.MethodGet, url+"?waitMs=60000", "")
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	seen, lines := 0, bufio.NewScanner(resp.Body)
	for lines.Scan() {
		for range strings.Count(lines.Text(), `"offset":`) {
			arrived[min(seen, len(arrived)-1)] = time.Now()
			seen++
		}
	}
	if seen != len(arrived) {
		return errors.Join(fmt.Errorf("%s: %d of %d records have arrived", url, seen, len(arrived)), lines.Err())
	}

	return nil
}
