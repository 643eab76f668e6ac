// Package fanout replaces the loop of a command that makes requests for each of many topics or partitions. In a plain
// loop, each request waits for the answer to the one before, which is slow if the server or its bucket is far away.
package fanout

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// Width is the number of items that are worked on at once.
const Width = 32

// Map calls work for each item, [Width] at a time, and returns the results in the order of the items.
//
// Items begin in their order. Once one has failed or ctx has ended, no more begin. Those under way are not
// canceled by another's failure, because nobody could tell whether a canceled request was carried out. Map waits for them,
// and returns the error of the first item in the list that has failed, as a loop would. So all items before that one
// have succeeded, and some after it may have too. The results have whatever work has returned, also after an error.
//
// If the token's quota refuses a request, work is called again for that item, so it must be safe to repeat.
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

// workerPool is what the workers of one call of Map share.
type workerPool struct {
	next           atomic.Int64 // the index of the next item
	failed         atomic.Bool
	retrySemaphore chan struct{} // full while an item is tried again
}

// runWithRateLimitRetry does the work of one item. Items that the quota has refused are tried again one at a time. Otherwise a quota that
// is enough for a plain loop would fail the command.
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

// rateLimitDelay returns how long to wait if err is the refusal of a quota, and otherwise 0.
func rateLimitDelay(err error) time.Duration {
	refusal, ok := err.(*producer.Error) //nolint:errorlint // work that has retries of its own wraps what it has given up on
	if !ok || refusal.Code != producer.CodeRateLimited {
		return 0
	}
	return max(refusal.RetryAfter, time.Second)
}

// Each is [Map] for work without a result.
func Each[T any](ctx context.Context, items []T, work func(T) error) error {
	_, err := Map(ctx, items, func(item T) (struct{}, error) { return struct{}{}, work(item) })
	return err
}

// All is [Each] for requests of different kinds that need not wait for each other.
func All(ctx context.Context, requests ...func() error) error {
	return Each(ctx, requests, func(request func() error) error { return request() })
}

// Numbers returns the numbers from 0 to n − 1, such as those of a topic's partitions.
func Numbers(n int) []int {
	numbers := make([]int, n)
	for i := range numbers {
		numbers[i] = i
	}
	return numbers
}
