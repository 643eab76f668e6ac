package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// errNoMoreWork is returned by a benchmark step to stop its connection's loop without failing the benchmark.
var errNoMoreWork = errors.New("nothing is left to do")

// runBenchmarkLoop opens the given number of connections, and calls step in a loop on each of them,
// concurrently. A loop stops when duration has elapsed, ctx is canceled, or step returns errNoMoreWork. Each
// step is measured as one request with one record.
func (t *Target) runBenchmarkLoop(
	ctx context.Context, connections int, duration time.Duration, step func(conn *rawHTTPConn, n int) error,
) (*Result, error) {
	conns := make([]*rawHTTPConn, connections)
	stats := make([]requestStats, connections)
	for n := range conns {
		conn, err := dial(ctx, t, "application/json")
		if err != nil {
			return nil, err
		}
		defer conn.conn.Close() //nolint:errcheck,revive // all must stay open until the return, and are idle by then
		conns[n], stats[n] = conn, newRequestStats()
	}

	begin := time.Now()
	group, running := errgroup.WithContext(ctx)
	for n, conn := range conns {
		group.Go(func() error {
			start := begin
			for first := true; running.Err() == nil && (first || start.Sub(begin) < duration); first = false {
				if err := step(conn, n); errors.Is(err, errNoMoreWork) {
					break
				} else if err != nil {
					return err
				}
				now := time.Now()
				stats[n].recordRequest(now.Sub(start), 1, 0)
				start = now
			}
			return nil
		})
	}

	err := group.Wait()
	return summarizeStats(stats, time.Since(begin)), errors.Join(err, ctx.Err())
}

// sendJSON sends a request with a JSON body and returns the response body. It returns an error if the status
// code differs from want.
func (conn *rawHTTPConn) sendJSON(method, path string, body []byte, wantStatus int) ([]byte, error) {
	head := fmt.Appendf(nil, "%s %s%s HTTP/1.1\r\n%sContent-Length: %d\r\n\r\n",
		method, conn.pathPrefix, path, conn.commonHeaders, len(body))
	status, response, err := conn.roundTrip(head, body)
	if err != nil {
		return response, err
	}
	if status != wantStatus {
		return response, fmt.Errorf("%s %s was refused: status %d: %.500s", method, path, status, response)
	}
	return response, nil
}

// ClaimAndCommit benchmarks a new consumer group, with one worker per connection. Each worker repeatedly leases
// a partition, receives one record and commits its offset, and stops early if no records are left. The
// benchmark fails unless each record is delivered exactly once and in order.
func (t *Target) ClaimAndCommit(ctx context.Context, consumer string, load *Load) (*Result, error) {
	path := "/topics/" + t.Topic + "/consumers/" + consumer
	committed := make([]atomic.Int64, t.Partitions)
	return t.runBenchmarkLoop(ctx, load.Connections, load.Duration, func(conn *rawHTTPConn, n int) error {
		response, err := conn.sendJSON(http.MethodPost, path+"/claim",
			fmt.Appendf(nil, `{"member":"w%d","limit":1}`, n), http.StatusOK)
		if err != nil {
			return err
		}

		partition, next := jsonIntField(response, `"partition":`), jsonIntField(response, `],"nextOffset":`)
		if partition < 0 {
			return errNoMoreWork
		}
		if partition >= int64(len(committed)) || committed[partition].Swap(next) != next-1 {
			return fmt.Errorf("%w to a claim, which is not the next record of its partition: %.500s",
				errWrongResponse, response)
		}

		commit := fmt.Appendf(nil, `{"nextOffset":%d,"generation":%d}`, next, jsonIntField(response, `"generation":`))
		_, err = conn.sendJSON(http.MethodPut, fmt.Sprint(path, "/partitions/", partition), commit, http.StatusOK)
		return err
	})
}

// Topics tracks the topics that [Target.CreateTopics] creates, so that they can be deleted afterwards. Each is
// named Prefix followed by a number.
type Topics struct {
	Prefix  string
	created atomic.Int64 // number of topics that may exist; failed creations are counted too
}

func (s *Topics) topicName(n int64) string { return fmt.Sprintf("%s%06d", s.Prefix, n) }

// CreateTopics benchmarks the creation of single-partition topics. It stops after load.Duration, or after
// creating maxTopics topics.
func (t *Target) CreateTopics(ctx context.Context, s *Topics, maxTopics int64, load *Load) (*Result, error) {
	defer func() { s.created.Store(min(s.created.Load(), maxTopics)) }()
	return t.runBenchmarkLoop(ctx, load.Connections, load.Duration, func(conn *rawHTTPConn, _ int) error {
		n := s.created.Add(1)
		if n > maxTopics {
			return errNoMoreWork
		}
		_, err := conn.sendJSON(http.MethodPost, "/topics",
			fmt.Appendf(nil, `{"name":%q}`, s.topicName(n)), http.StatusCreated)
		return err
	})
}

// DeleteTopics deletes the topics that CreateTopics has created.
func (t *Target) DeleteTopics(ctx context.Context, s *Topics) error {
	const connections, long = 4, 24 * time.Hour
	_, err := t.runBenchmarkLoop(ctx, connections, long, func(conn *rawHTTPConn, _ int) error {
		n := s.created.Add(-1) + 1
		if n <= 0 {
			return errNoMoreWork
		}
		response, err := conn.sendJSON(http.MethodDelete, "/topics/"+s.topicName(n), nil, http.StatusNoContent)
		// A topic whose creation failed does not exist, so a 404 is not an error.
		if jsonIntField(response, `"status":`) == http.StatusNotFound {
			return nil
		}
		return err
	})
	return err
}
