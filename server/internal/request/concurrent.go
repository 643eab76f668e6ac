package request

import (
	"context"
	"fmt"
	"sync"
)

// goroutineBytes estimates the memory of a goroutine that waits for a commit, which is mostly its stack.
const goroutineBytes = 16 << 10

// Concurrently calls do for all indexes below n at the same time, and returns their errors. A panic is logged and
// becomes that call's error. do must not use the Exchange.
//
// The goroutines count towards the memory for request bodies. If that is exhausted, Concurrently fails without any
// call.
func (x *Exchange) Concurrently(ctx context.Context, n int, do func(index int) error) ([]error, error) {
	// The limit lets every request succeed on an idle server, however small its pool is.
	memory := &x.body.memory
	extra := min(int64(n)*goroutineBytes, (memory.pool.size-memory.size)/2)
	if err := memory.grow(ctx, memory.size+extra, false); err != nil {
		return nil, err
	}

	pipeline, requestID := x.pipeline, x.id[0]
	errs := make([]error, n)
	call := func(i int) {
		defer func() {
			if reason := recover(); reason != nil {
				pipeline.logPanic(ctx, requestID, reason)
				errs[i] = fmt.Errorf("panic: %v", reason)
			}
		}()
		errs[i] = do(i)
	}

	var calls sync.WaitGroup
	for i := range n {
		if i < n-1 {
			calls.Go(func() { call(i) })
		} else {
			call(i) // A new goroutine would first have to grow its stack, and this one already has.
		}
	}

	calls.Wait()
	return errs, nil
}
