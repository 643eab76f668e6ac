package producer_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/served"
	"github.com/oncelog/oncelog/store/batch"
)

// One operation of these benchmarks is one durably acknowledged record of 100 bytes. The server runs in the same
// process, behind a socket, and stores the record in a bbolt file. Allocations are those of client and server
// together, except in BenchmarkSendClientAlone.
const benchRecordBytes = 100

// BenchmarkSend measures a Producer with its default options.
func BenchmarkSend(b *testing.B) {
	for _, partitions := range []int{1, 8} {
		b.Run(fmt.Sprintf("partitions=%d", partitions), func(b *testing.B) {
			p, err := producer.New(served.Topics(b, partitions, "t"))
			if err != nil {
				b.Fatal(err)
			}
			benchmarkSend(b, p)
		})
	}
}

// BenchmarkSendClientAlone is BenchmarkSend without a server, so it measures only the client's cost.
func BenchmarkSendClientAlone(b *testing.B) {
	p, err := producer.New("http://oncelog.test", producer.WithTransport(acceptingTransport{}))
	if err != nil {
		b.Fatal(err)
	}
	benchmarkSend(b, p)
}

// BenchmarkAppend measures callers that each wait for an append with an idempotency key.
func BenchmarkAppend(b *testing.B) {
	for _, callers := range []int{1, 2, 64} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			p, err := producer.New(served.Topics(b, 1, "t"))
			noError(b, err)
			defer closeProducer(b, p)

			r := producer.Record{Topic: "t", Value: make([]byte, benchRecordBytes), ValueFormat: producer.FormatBytes}
			var started atomic.Int64
			appendUntilDone := func() {
				for n := started.Add(1); n <= int64(b.N); n = started.Add(1) {
					if _, err := p.Append(context.Background(), r, strconv.FormatInt(n, 10)); err != nil {
						b.Error(err)
					}
				}
			}

			measure(b, func() {
				var running sync.WaitGroup
				for range callers {
					running.Go(appendUntilDone)
				}
				running.Wait()
			})
		})
	}
}

// BenchmarkOneByOne measures a hand-written loop for comparison. It sends one request for each record, and waits
// for the response before it sends the next.
func BenchmarkOneByOne(b *testing.B) {
	for _, partitions := range []int{1, 8} {
		b.Run(fmt.Sprintf("partitions=%d", partitions), func(b *testing.B) {
			base := served.Topics(b, partitions, "t")
			id, err := newClient(b, base).AllocateProducer(b.Context())
			if err != nil {
				b.Fatal(err)
			}

			value, next := string(make([]byte, benchRecordBytes)), make([]int64, partitions)
			client := &http.Client{Transport: &http.Transport{}}
			defer client.CloseIdleConnections()

			n := 0
			measure(b, func() {
				for b.Loop() {
					at := n % partitions
					body, err := json.Marshal(openapi.AppendRequest{
						PID: &id.PID, Epoch: &id.Epoch, BaseSeq: &next[at],
						Records: []openapi.AppendRecord{{ValueText: &value}},
					})
					if err != nil {
						b.Fatal(err)
					}
					post(b, client, base+"/topics/t/partitions/"+strconv.Itoa(at)+"/batches", body)
					next[at]++
					n++
				}
			})
		})
	}
}

func post(b *testing.B, client *http.Client, url string, body []byte) {
	b.Helper()
	resp, err := client.Post(url, "application/json", bytes.NewReader(body))
	if err != nil {
		b.Fatal(err)
	}
	defer resp.Body.Close()
	var response openapi.AppendResponse
	if err := json.NewDecoder(resp.Body).Decode(&response); err != nil || resp.StatusCode > 299 {
		b.Fatalf("got the status %s and the error %v, want a valid 2xx response", resp.Status, err)
	}
	_, _ = io.Copy(io.Discard, resp.Body)
}

func benchmarkSend(b *testing.B, p *producer.Producer) {
	b.Helper()
	value := make([]byte, benchRecordBytes)
	done := func(_ producer.Ack, err error) {
		if err != nil {
			b.Error(err)
		}
	}

	r := producer.Record{Topic: "t", Value: value, ValueFormat: producer.FormatBytes}
	p.SendFunc(b.Context(), r, done) // allocates the ID and looks the topic up
	if err := p.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}

	measure(b, func() {
		for range b.N { // With b.Loop, the timer would stop before the last acknowledgement.
			p.SendFunc(context.Background(), r, done)
		}
		if err := p.Close(context.Background()); err != nil {
			b.Fatal(err)
		}
	})
}

// measure runs f, which does b.N operations, and reports records per second and allocations per record.
// ReportAllocs would round the allocations down to a whole number.
func measure(b *testing.B, f func()) {
	b.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)

	b.ResetTimer()
	f()
	took := b.Elapsed()
	runtime.ReadMemStats(&after)

	n := float64(b.N)
	b.ReportMetric(n/took.Seconds(), "records/s")
	b.ReportMetric(float64(after.Mallocs-before.Mallocs)/n, "allocs/record")
	b.ReportMetric(float64(after.TotalAlloc-before.TotalAlloc)/n, "allocB/record")
}

// BenchmarkTransaction compares a transaction over eight partitions with an append of the same
// records to one.
func BenchmarkTransaction(b *testing.B) {
	const partitions = 8
	value := strings.Repeat("v", 1<<10)
	client := newClient(b, served.Topics(b, partitions, "t"))
	commits := func() float64 {
		text, err := client.Metrics(b.Context())
		_, after, found := strings.Cut(string(text), "\noncelog_commits_total ")
		n, errNumber := strconv.ParseFloat(strings.SplitN(after, "\n", 2)[0], 64)
		if err := errors.Join(err, errNumber); err != nil || !found {
			b.Fatalf("reading oncelog_commits_total: found %t, error %v", found, err)
		}
		return n
	}

	var records []openapi.AppendRecord
	var appends []openapi.TransactionAppend
	for p := range partitions {
		records = append(records, openapi.AppendRecord{ValueText: &value})
		appends = append(appends, openapi.TransactionAppend{Topic: "t", Partition: int64(p), Records: records[:1]})
	}

	for name, request := range map[string]func() error{
		"append": func() error {
			_, err := client.Append(b.Context(), "t", 0, openapi.AppendRequest{Records: records})
			return err
		},
		"transaction": func() error {
			_, err := client.Transaction(b.Context(), rand.Text(), openapi.TransactionRequest{Appends: appends})
			return err
		},
	} {
		b.Run(name, func(b *testing.B) {
			before := commits()
			for b.Loop() {
				if err := request(); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric((commits()-before)/float64(b.N), "commits/op")
		})
	}
}

// An acceptingTransport acknowledges every request at once, and stores nothing.
type acceptingTransport struct{}

func (acceptingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	x := parseRequest(r)
	var body string
	switch x.Op {
	case "allocate":
		body = `{"pid":0,"epoch":0}`
	case "topic":
		body = `{"name":"t","partitions":1}`
	default:
		data, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, err
		}
		sent, err := batch.Parse(data)
		if err != nil {
			return nil, err
		}
		end := x.BaseSeq + int64(sent.Count)
		body = fmt.Sprintf(`{"topic":"t","partition":0,"baseOffset":%d,"lastOffset":%d,`+
			`"nextSeq":%d,"duplicate":false,"appendedAt":null}`,
			x.BaseSeq, end-1, end)
	}

	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, body)
	return w.Result(), nil
}
