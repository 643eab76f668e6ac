// Package fanout makes requests for many topics or partitions concurrently. Commands use [Map] or [Each]
// instead of a sequential loop, which would wait a full round trip per item and be slow if the server or its
// object storage is far away.
package fanout

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/endpoint"
	"github.com/oncelog/oncelog/producer"
)

// Width is the maximum number of items that [Map] processes concurrently.
const Width = 32

// Map calls work for each item, up to [Width] at a time, and returns the results in the order of the items.
//
// Items start in order. Once one has failed or ctx is canceled, no more are started. A failure does not cancel
// the calls in flight, because the outcome of a canceled request would be unknown. Map waits for them, and
// returns the error of the failed item with the lowest index, as a loop would. All items before that one have
// succeeded, and some after it may have too. The results hold whatever work returned, even after an error.
//
// If work fails because the token is rate-limited, it is called again for the same item, so it must be safe to
// repeat.
func Map[T, R any](ctx context.Context, items []T, work func(T) (R, error)) ([]R, error) {
	results, errs := make([]R, len(items)), make([]error, len(items))
	pool := workerPool{retrySemaphore: make(chan struct{}, 1)}
	var workers sync.WaitGroup
	for range min(Width, len(items)) {
		workers.Go(func() {
			for !pool.failed.Load() {
				i := int(pool.next.Add(1)) - 1
				if i >= len(items) {
					return
				}

				errs[i] = pool.runWithRateLimitRetry(ctx, func() (err error) {
					results[i], err = work(items[i])
					return err
				})
				if errs[i] != nil {
					pool.failed.Store(true)
				}
			}
		})
	}

	workers.Wait()
	return results, cmp.Or(errs...)
}

// workerPool is the state that the goroutines of one Map call share.
type workerPool struct {
	next           atomic.Int64 // index of the next item to process
	failed         atomic.Bool
	retrySemaphore chan struct{} // has capacity 1, so that only one rate-limited item is retried at a time
}

// runWithRateLimitRetry calls work, and retries it if the server responds with a rate-limit error. Only one
// item is retried at a time. Otherwise the concurrent requests could keep exceeding a quota that is enough for
// a sequential loop.
func (pool *workerPool) runWithRateLimitRetry(ctx context.Context, work func() error) error {
	const maxRetries = 10
	if err := ctx.Err(); err != nil {
		return err
	}

	err := work()
	if rateLimitDelay(err) == 0 {
		return err
	}

	pool.retrySemaphore <- struct{}{}
	defer func() { <-pool.retrySemaphore }()
	for retries := 1; !pool.failed.Load(); retries++ {
		if err = work(); rateLimitDelay(err) == 0 || retries == maxRetries {
			break
		}
		select {
		case <-time.After(rateLimitDelay(err)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return err
}

// rateLimitDelay returns how long to wait before a retry if err is a rate-limit error, and 0 otherwise.
func rateLimitDelay(err error) time.Duration {
	if marked, ok := err.(*endpoint.Error); ok { //nolint:errorlint // the mark only names the server
		err = marked.Err
	}

	refusal, ok := err.(*producer.Error) //nolint:errorlint // if it is wrapped, the work has retried and given up
	if !ok || refusal.Code != producer.CodeRateLimited {
		return 0
	}
	return max(refusal.RetryAfter, time.Second)
}

// Each calls work concurrently for each item. Errors and rate limits are handled as in [Map].
func Each[T any](ctx context.Context, items []T, work func(T) error) error {
	_, err := Map(ctx, items, func(item T) (struct{}, error) { return struct{}{}, work(item) })
	return err
}

// All runs independent requests concurrently. Errors and rate limits are handled as in [Map].
func All(ctx context.Context, requests ...func() error) error {
	return Each(ctx, requests, func(request func() error) error { return request() })
}

// Numbers returns the integers from 0 to n-1, for example to pass a topic's partition numbers to [Map].
func Numbers(n int) []int {
	numbers := make([]int, n)
	for i := range numbers {
		numbers[i] = i
	}
	return numbers
}
