package producer_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// A readLoop is Client.Read or Client.Scan.
type readLoop func(*producer.Client, context.Context, string, int, producer.Read) iter.Seq2[producer.Stored, error]

var readLoops = map[string]readLoop{"Read": (*producer.Client).Read, "Scan": (*producer.Client).Scan}

// A pagingProxy is a transport that lowers the limit of reads, so that a small topic is a backlog of many pages.
type pagingProxy struct {
	server http.Handler
	limit  int
	// intercept, if set, can delay or replace each response.
	intercept func(*http.Request, *http.Response) (*http.Response, error)

	batchRequests atomic.Int64
}

func wantsBatches(r *http.Request) bool {
	return strings.HasPrefix(r.Header.Get("Accept"), batch.ContentType)
}

func (p *pagingProxy) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	if query := r.URL.Query(); r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/records") {
		query.Set("limit", strconv.Itoa(p.limit))
		r.URL.RawQuery = query.Encode()
	}
	if wantsBatches(r) {
		p.batchRequests.Add(1)
	}

	response, err := handlerTransport{p.server}.RoundTrip(r)
	if err != nil || p.intercept == nil {
		return response, err
	}
	return p.intercept(r, response)
}

func (p *pagingProxy) client(tb testing.TB) *producer.Client {
	tb.Helper()
	c, err := producer.NewClient("http://oncelog.test", producer.WithTransport(p))
	noError(tb, err)
	return c
}

// appendNumbered appends batches of text records to topic "t".
func appendNumbered(tb testing.TB, c *producer.Client, batches, recordsEach int) {
	tb.Helper()
	for i := range batches {
		var b batch.Builder
		for j := range recordsEach {
			b.Add(&batch.Record{
				Value: fmt.Appendf(nil, "%100d", i*recordsEach+j), ValueForm: batch.FormText, Timestamp: batch.NoTimestamp,
			})
		}
		_, err := c.AppendBatch(tb.Context(), "t", 0, producer.BatchOptions{}, b.Encode().Bytes)
		noError(tb, err)
	}
}

// A smallBacklog is a topic of smallBacklogRecords that is read in pages of ten. The first three pages come as JSON.
type smallBacklog struct {
	*pagingProxy
	records func(context.Context, producer.Read) iter.Seq2[producer.Stored, error]
}

const smallBacklogRecords = 300

// withSmallBacklog runs a test under virtual time, once for Read and once for Scan. A leaked goroutine fails it.
func withSmallBacklog(t *testing.T, test func(*testing.T, smallBacklog)) {
	t.Helper()
	for name, loop := range readLoops {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				proxy := &pagingProxy{server: w.handler, limit: 10}
				c := proxy.client(t)
				appendNumbered(t, c, smallBacklogRecords/5, 5)
				test(t, smallBacklog{proxy, func(ctx context.Context, r producer.Read) iter.Seq2[producer.Stored, error] {
					return loop(c, ctx, "t", 0, r)
				}})
			})
		})
	}
}

func (b smallBacklog) readAll(t *testing.T, r producer.Read) (all []producer.Stored) {
	t.Helper()
	for record, err := range b.records(t.Context(), r) {
		noError(t, err)
		all = append(all, record)
	}
	if len(all) != smallBacklogRecords {
		t.Fatalf("got %d records, want %d", len(all), smallBacklogRecords)
	}
	return all
}

// firstBatchLength returns the length of the first batch in a binary response.
func firstBatchLength(body []byte) int {
	const prefix = 16
	return prefix + batch.HeaderLen +
		int(binary.BigEndian.Uint32(body[prefix+8:])+binary.BigEndian.Uint32(body[prefix+12:]))
}
