package kafka

import (
	"context"
	"sync"
	"time"
)

// sharedCalls lets concurrent callers with the same key share one request to Kafka. Unlike with singleflight, a caller
// never joins a call that has already started, because its result could lack a write that was acknowledged before
// the caller arrived. Callers that arrive during a call share the next one.
//
// The zero value is ready to use. A key takes memory only while it has a call.
type sharedCalls[K comparable, V any] struct {
	mu     sync.Mutex
	latest map[K]*sharedCall[V]
}

type sharedCall[V any] struct {
	// callers and closed are guarded by sharedCalls.mu.
	callers int
	closed  bool // the call has started, or all its callers have left
	cancel  context.CancelFunc

	done  chan struct{} // closed when value and err are set
	value V
	err   error
}

// maxSharedCallDelay limits how long a call waits for the previous one, which may be stuck at a broker that has died.
const maxSharedCallDelay = time.Second

// do returns the result of a call of fn that started after do was called. Several callers can get the same value and
// error, so they must not modify them. fn gets the context values of the first caller, and is cancelled when all
// callers have left.
func (g *sharedCalls[K, V]) do(ctx context.Context, key K, fn func(context.Context) (V, error)) (V, error) {
	return g.doAfter(ctx, key, 0, fn)
}

// doAfter is like do, but a new call waits for this delay before it starts, so that more callers can join it.
func (g *sharedCalls[K, V]) doAfter(
	ctx context.Context,
	key K,
	delay time.Duration,
	fn func(context.Context) (V, error),
) (value V, err error) {
	if ctx.Err() != nil {
		return value, ctx.Err()
	}

	g.mu.Lock()
	call := g.latest[key]
	if call == nil || call.closed {
		previous := call
		callCtx, cancel := context.WithCancel(context.WithoutCancel(ctx)) //nolint:gosec // run cancels it
		call = &sharedCall[V]{cancel: cancel, done: make(chan struct{})}
		if g.latest == nil {
			g.latest = map[K]*sharedCall[V]{}
		}
		g.latest[key] = call

		go func() {
			time.Sleep(delay)
			previous.awaitEnd()
			g.run(callCtx, key, call, fn)
		}()
	}
	call.callers++
	g.mu.Unlock()

	select {
	case <-call.done:
		return call.value, call.err
	case <-ctx.Done():
		g.leave(call)
		return value, ctx.Err()
	}
}

// awaitEnd waits for at most maxSharedCallDelay until c has ended. c may be nil.
func (c *sharedCall[V]) awaitEnd() {
	if c == nil {
		return
	}
	select {
	case <-c.done:
	case <-time.After(maxSharedCallDelay):
	}
}

func (g *sharedCalls[K, V]) run(ctx context.Context, key K, call *sharedCall[V], fn func(context.Context) (V, error)) {
	defer call.cancel()

	g.mu.Lock()
	call.closed = true
	g.mu.Unlock()

	call.value, call.err = fn(ctx)

	g.mu.Lock()
	if g.latest[key] == call {
		delete(g.latest, key)
	}
	g.mu.Unlock()
	close(call.done)
}

func (g *sharedCalls[K, V]) leave(call *sharedCall[V]) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if call.callers--; call.callers == 0 {
		call.closed = true
		call.cancel()
	}
}
