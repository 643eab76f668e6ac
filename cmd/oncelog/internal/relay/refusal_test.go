package relay

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// refuseBodiesWith responds with invalid-argument to each request that contains the text, as a gateway does if Kafka
// objects to one record or setting.
func refuseBodiesWith(text string) interceptor {
	return func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		body, _ := io.ReadAll(r.Body) // the server refuses an incomplete body
		r.Body = io.NopCloser(bytes.NewReader(body))
		if bytes.Contains(body, []byte(text)) {
			invalid := httptest.NewRequest(http.MethodPost, "/topics", strings.NewReader(`{"name":"x","partitions":0}`))
			invalid.Header.Set("Content-Type", "application/json")
			invalid.Host, r = r.Host, invalid
		}
		server.ServeHTTP(w, r)
	}
}

func limitBodiesTo(size int64) interceptor {
	return func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.ContentLength > size {
			http.Error(w, "too large", http.StatusRequestEntityTooLarge)
			return
		}
		server.ServeHTTP(w, r)
	}
}

func TestBatchesShrinkToAProxysLimit(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	values := numberedValues(100, 1000)
	source.add(0, values...)
	target.intercept(limitBodiesTo(20_000))

	r := startRelay(source, target)

	target.wantValues(0, values...)
	r.stop()
	r.wantNoOutput("resuming from the bookmarks") // a new session would hide a wrong sequence number
}

// The partition must read again after its last stored batch, and not from where it had begun to read.
func TestSplittingALaterBatchRepeatsNothing(t *testing.T) {
	t.Parallel()
	for when, stored := range map[string]bool{"refused": false, "refused after an attempt was stored": true} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			source, target := newServers(t, 1)
			target.createTopic(1, openapi.TopicConfig{MaxBatchBytes: new(int64(8000))})
			values := numberedValues(30, 1000)
			source.add(0, values...)

			var appends atomic.Int64
			target.intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
				if !isAppend(r) || appends.Add(1) != 2 {
					server.ServeHTTP(w, r)
					return
				}
				if stored {
					server.ServeHTTP(httptest.NewRecorder(), r)
				}
				w.WriteHeader(http.StatusRequestEntityTooLarge)
			})
			relayAll(source, target)

			target.wantValues(0, values...)
		})
	}
}

func TestRecordThatIsTooLargeStopsTheRelay(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	target.createTopic(1, openapi.TopicConfig{MaxBatchBytes: new(int64(1000))})
	large := strings.Repeat("x", 2000)
	source.add(0, "before", large, "after")

	startRelay(source, target).wantFailure("the record at offset 1,", "too large",
		"maxBatchBytes: oncelog topic update orders --max-batch-bytes 1048576 --url TARGET")
	target.wantValues(0, "before")
	if lag := source.lag(); lag != 2 {
		t.Errorf("the consumer's lag is %d, want 2", lag)
	}

	target.setMaxBatchBytes(1048576)
	relayAll(source, target)
	target.wantValues(0, "before", large, "after")
}

func TestAdviceForAProxysLimitLeavesTheTopicAlone(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "before", strings.Repeat("x", 2000))
	target.intercept(limitBodiesTo(1000))

	r := startRelay(source, target)

	r.wantFailure("the record at offset 1,", "let the proxy before the target accept")
	r.wantNoOutput("--max-b")
	target.wantValues(0, "before")
}

func TestRecordsBeforeARefusedOneAreDelivered(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	erase := func(offset int64) {
		_, err := source.client.Erase(t.Context(), topic, 0, openapi.EraseRequest{Offsets: []int64{offset}})
		must(t, err)
	}
	before := numberedValues(37, 10)
	source.add(0, slices.Concat(before, []string{"erased", "unacceptable", "erased"})...)
	erase(37) // the advice must name neither the partition's position nor the end of the page
	erase(39)
	target.intercept(refuseBodiesWith("unacceptable"))

	startRelay(source, target).wantFailure("the record at offset 38,", "invalid-argument",
		"oncelog topic erase orders --partition 0 --offset 38 --url SOURCE")
	target.wantValues(0, before...)

	erase(38)
	source.add(0, "after")
	relayAll(source, target)
	target.wantValues(0, append(before, "after")...)
}

func TestClosedTargetIsNoReasonToErase(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	relayAll(source, target)
	_, err := target.client.CloseTopic(t.Context(), topic)
	must(t, err)
	source.add(0, "b", "c")

	r := startRelay(source, target)

	r.wantFailure("from offset 1 on", "topic-closed")
	r.wantNoOutput("erase")
}

func TestWarnsWhenTheSourcesLimitIsRaised(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	r := startRelay(source, target)
	r.awaitOutput("relaying")

	source.setMaxBatchBytes(4 << 20)
	r.awaitOutput("oncelog topic update orders --max-batch-bytes 4194304 --url TARGET")

	target.setMaxBatchBytes(4 << 20)
	large := strings.Repeat("x", 2<<20)
	source.add(0, large)
	target.wantValues(0, large)
	if n := strings.Count(r.output(), "warning"); n != 1 {
		t.Errorf("the relay has warned %d times, want once", n)
	}
}

func TestCreatesTheTopicEvenIfItsLimitIsForbidden(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.setMaxBatchBytes(4 << 20)
	source.add(0, "a")
	target.intercept(refuseBodiesWith("4194304"))

	startRelay(source, target).awaitOutput("accepts larger records in SOURCE than in TARGET")

	target.wantValues(0, "a")
}
