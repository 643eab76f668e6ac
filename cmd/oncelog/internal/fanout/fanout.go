// Package fanout replaces the loop of a command that makes requests for each of many topics or partitions. In a plain
// loop, each request waits for the answer to the one before, which is slow if the server or its bucket is far away.
package fanout

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
)

// Width is the number of items that are worked on at once.
const Width = 32

// Map calls work for each item, [Width] at a time, and returns the results in the order of the items.
//
// Items begin in their order. Once one has failed or ctx has ended, no more begin. Those under way are not
// canceled by another's failure, because nobody could tell whether a canceled request was carried out. Map waits for them,
// and returns the error of the first item in the list that has failed, as a loop would. So all items before that one
// have succeeded, and some after it may have too. The results have whatever work has returned, also after an error.
func Map[T, R any](ctx context.Context, items []T, work func(T) (R, error)) ([]R, error) {
	results, errs := make([]R, len(items)), make([]error, len(items))
	var next atomic.Int64
	var failed atomic.Bool
	var workers sync.WaitGroup
	for range min(Width, len(items)) {
		workers.Go(func() {
			for !failed.Load() {
				i := int(next.Add(1)) - 1
				if i >= len(items) {
					return
				}
				if errs[i] = ctx.Err(); errs[i] == nil {
					results[i], errs[i] = work(items[i])
				}
				if errs[i] != nil {
					failed.Store(true)
				}
			}
		})
	}
	workers.Wait()
	return results, cmp.Or(errs...)
}

// Each is [Map] for work without a result.
func Each[T any](ctx context.Context, items []T, work func(T) error) error {
	_, err := Map(ctx, items, func(item T) (struct{}, error) { return struct{}{}, work(item) })
	return err
}

// Numbers returns the numbers from 0 to n − 1, such as those of a topic's partitions.
func Numbers(n int) []int {
	numbers := make([]int, n)
	for i := range numbers {
		numbers[i] = i
	}
	return numbers
}
