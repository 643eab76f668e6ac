package consumer_test

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// manyPartitions is more than a worker keeps.
const manyPartitions = 256

// burst appends a record to each of the first partitions.
func (v *virtualServer) burst(partitions int) {
	v.t.Helper()
	for partition := range partitions {
		v.send(partition, "k")
	}
}

// delayRequests makes each request of a worker take a millisecond, so that a whole burst arrives between two of them.
func (v *virtualServer) delayRequests() {
	v.intercept(`"member"`, delayed)
	v.intercept(`"generation"`, delayed)
}

func delayed(r *http.Request, forward sendFunc) (*http.Response, error) {
	time.Sleep(time.Millisecond)
	return forward(r)
}

// requestCounts counts the requests of workers.
type requestCounts struct{ claims, reads, singleCommits, transactions, refused atomic.Int64 }

func (c *requestCounts) total() int64 {
	return c.claims.Load() + c.reads.Load() + c.singleCommits.Load() + c.transactions.Load()
}

func (v *virtualServer) countRequests() *requestCounts {
	c, serve := &requestCounts{}, v.serve
	v.serve = func(r *http.Request) (*http.Response, error) {
		switch path := r.URL.Path; {
		case strings.HasSuffix(path, "/claim"):
			c.claims.Add(1)
		case strings.HasSuffix(path, "/records") && r.Method == http.MethodGet:
			c.reads.Add(1)
		case strings.Contains(path, "/consumers/c/partitions/"):
			c.singleCommits.Add(1)
		case path == "/transactions":
			c.transactions.Add(1)
		}

		resp, err := serve(r)
		if err == nil && resp.StatusCode >= http.StatusBadRequest {
			c.refused.Add(1)
		}
		return resp, err
	}
	return c
}

// A claimHook responds to a claim or a release. send forwards it to the server.
type claimHook = func(q openapi.ClaimRequest, send func() (*http.Response, error)) (*http.Response, error)

func (v *virtualServer) interceptClaims(hook claimHook) {
	v.intercept(`"member"`, func(r *http.Request, forward sendFunc) (*http.Response, error) {
		var q openapi.ClaimRequest
		if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
			return nil, err
		}
		return hook(q, func() (*http.Response, error) { return forward(r) })
	})
}

func isReleaseOnly(q openapi.ClaimRequest) bool {
	return q.MaxPartitions != nil && *q.MaxPartitions == 0
}

func asksForSeveral(q openapi.ClaimRequest) bool {
	return q.MaxPartitions != nil && *q.MaxPartitions > 1
}

func (v *virtualServer) summary() openapi.ConsumerSummary {
	v.t.Helper()
	c, err := v.Consumer(v.t.Context(), "in", "c")
	v.must(err)
	return c.ConsumerSummary
}

// wantAfter waits for d, and then checks the consumer's lag and how many partitions are leased.
func (v *virtualServer) wantAfter(d time.Duration, lag int64, held int) {
	v.t.Helper()
	time.Sleep(d)
	if c := v.summary(); c.Lag != lag || c.Held != held {
		v.t.Errorf("after %v, the lag is %d with %d partitions held, want %d and %d", d, c.Lag, c.Held, lag, held)
	}
}

// countingHandler returns a handler that succeeds at once, and counts its calls.
func countingHandler(calls *atomic.Int64) recordHandler {
	return func(context.Context, producer.Stored) error {
		calls.Add(1)
		return nil
	}
}
