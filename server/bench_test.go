package server_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/memory"
)

// countingStore acknowledges appends without storing them, so that only the server is
// measured.
type countingStore struct{ *memory.Store }

func newCountingStore(t testing.TB) *countingStore {
	t.Helper()
	st := memory.Open(memory.Options{})
	if _, err := st.CreateTopic(context.Background(), "t", 1, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}
	return &countingStore{st}
}

func (s *countingStore) Commit(_ context.Context, u store.Unit) ([]store.Ack, error) {
	n := int64(u.Appends[0].Batch.Count)
	return []store.Ack{{LastOffset: n - 1, NextSeq: n, AppendedAt: time.UnixMilli(1767323045678)}}, nil
}

// benchBody is the body of an append, with its media type and query.
type benchBody struct {
	media, query string
	body         []byte
}

// benchBodies returns 100 records of 200 bytes in each format, and one raw record of 1 KiB.
func benchBodies() map[string]benchBody {
	const n = 100
	value := strings.Repeat("v", 200)
	var records []string
	var b batch.Builder
	for range n {
		records = append(records, `{"valueText":"`+value+`"}`)
		b.Add(&batch.Record{Value: []byte(value), ValueForm: batch.FormText, Timestamp: batch.NoTimestamp})
	}

	const query = "pid=0&epoch=0&baseSeq=0"
	return map[string]benchBody{
		"json100": {
			"application/json", "", fmt.Appendf(nil, `{"pid":0,"epoch":0,"baseSeq":0,"records":[%s]}`, strings.Join(records, ",")),
		},
		"ndjson100": {"application/x-ndjson", query, []byte(strings.Join(records, "\n"))},
		"binary100": {batch.ContentType, query, b.Build().Bytes},
		"raw1KiB":   {"application/octet-stream", query, bytes.Repeat([]byte("v"), 1<<10)},
	}
}

// discardWriter is a response writer that keeps nothing.
type discardWriter struct {
	header http.Header
	status int
}

func (w *discardWriter) Header() http.Header         { return w.header }
func (w *discardWriter) Write(p []byte) (int, error) { return len(p), nil }
func (w *discardWriter) WriteHeader(status int)      { w.status = status }

func (w *discardWriter) SetReadDeadline(time.Time) error  { return nil }
func (w *discardWriter) SetWriteDeadline(time.Time) error { return nil }

func BenchmarkDecodeAppend(b *testing.B) {
	s := newServer(b)
	for name, form := range benchBodies() {
		b.Run(name, func(b *testing.B) {
			r := appendRequest(form.media, nil)
			r.URL.RawQuery = form.query
			body := bytes.NewReader(form.body)
			r.Body, r.ContentLength = io.NopCloser(body), int64(len(form.body))
			b.ReportAllocs()
			b.SetBytes(int64(len(form.body)))
			for b.Loop() {
				body.Reset(form.body)
				if _, err := s.DecodeAppend(r); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkAppendHandler appends through the router, without the network.
func BenchmarkAppendHandler(b *testing.B) {
	s := newServer(b)
	s.Serve(newCountingStore(b))
	for name, form := range benchBodies() {
		b.Run(name, func(b *testing.B) {
			r := appendRequest(form.media, nil)
			r.URL.RawQuery = form.query
			body := bytes.NewReader(form.body)
			sent := io.NopCloser(body)
			r.ContentLength = int64(len(form.body))
			w := &discardWriter{header: http.Header{}}
			b.ReportAllocs()
			b.SetBytes(int64(len(form.body)))

			for b.Loop() {
				body.Reset(form.body)
				r.Body = sent // the server has wrapped it
				clear(w.header)
				s.ServeHTTP(w, r)
				if w.status != http.StatusOK {
					b.Fatalf("status = %d, want 200", w.status)
				}
			}
		})
	}
}

// TestAppendAllocations limits the allocations of the hot path to the measured numbers, rounded up. A record in a JSON
// batch needs none. Neither does a client's trace, as long as nothing is logged and no spans are collected.
func TestAppendAllocations(t *testing.T) {
	if raceDetector {
		t.Skip("the race detector empties pools at random")
	}
	s := newServer(t)
	s.Serve(newCountingStore(t))

	limits := map[string]float64{"json100": 24, "ndjson100": 25, "binary100": 26, "raw1KiB": 25}
	for name, form := range benchBodies() {
		r := appendRequest(form.media, nil)
		r.URL.RawQuery = form.query
		r.Header.Set("Traceparent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
		body := bytes.NewReader(form.body)
		sent := io.NopCloser(body)
		r.ContentLength = int64(len(form.body))

		w := &discardWriter{header: http.Header{}}
		got := math.Inf(1)
		for range 5 { // A garbage collection or another goroutine may add allocations to one run.
			got = min(got, testing.AllocsPerRun(20, func() {
				body.Reset(form.body)
				r.Body = sent
				clear(w.header)
				s.ServeHTTP(w, r)
			}))
		}

		t.Logf("%s: %.0f allocations", name, got)
		if limit := allocationLimit(limits[name]); got > limit {
			t.Errorf("%s: got %.0f allocations, want at most %.0f", name, got, limit)
		}
	}
}
