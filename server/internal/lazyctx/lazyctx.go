// Package lazyctx provides contexts that cost almost nothing until a goroutine waits for them.
//
// Every append needs a context that ends when its caller's token is revoked, and another that ends at the commit
// timeout. Deriving them with package context takes 17 allocations and a timer, although nearly all appends finish
// before anything has to wait for either. A lazy context answers Err by checking its conditions directly. It derives
// a standard context only when Done is called or it has ended, and from then on it forwards every call to that one.
package lazyctx

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// A Condition is a reason for a context to end before its parent does.
type Condition interface {
	// Met reports whether the context must have ended by now. Once it returns true, it always does.
	Met() bool
	// Derive returns a child of parent that is cancelled when the condition is met, and a function that cancels
	// the child and frees its resources. If the condition is met already, the child must be cancelled on return.
	Derive(parent context.Context) (child context.Context, cancel func())
}

// Context behaves like the context that its [Condition] would derive, with one exception: if both the parent
// and the condition have ended it before anybody asks, it reports the parent's error and cause.
//
// The zero value needs [Context.Init], which lets an owner embed the context and so save an allocation.
type Context struct {
	parent    context.Context
	condition Condition

	mu       sync.Mutex // serializes deriving and releasing
	released atomic.Bool
	derived  atomic.Pointer[derivedContext] // nil until it is needed
}

type derivedContext struct {
	context.Context
	cancel func()
}

// Init makes c a child of parent that also ends when the condition is met. Call [Context.Release] when the work
// has finished.
func (c *Context) Init(parent context.Context, condition Condition) {
	c.parent, c.condition = parent, condition
}

// Release cancels the context and frees its resources, like a [context.CancelFunc].
func (c *Context) Release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if d := c.derived.Load(); d != nil {
		d.cancel()
	}
	c.released.Store(true)
}

// Deadline returns the parent's deadline.
func (c *Context) Deadline() (time.Time, bool) { return c.parent.Deadline() }

// Done implements [context.Context]. It is the expensive method, so call it only if you have to wait.
func (c *Context) Done() <-chan struct{} { return c.derive().Done() }

// Err implements [context.Context].
func (c *Context) Err() error {
	stillLazy := c.derived.Load() == nil && !c.released.Load()
	if stillLazy && !c.condition.Met() && c.parent.Err() == nil {
		return nil
	}
	return c.derive().Err()
}

// Value implements [context.Context]. Package context finds the cause of a cancellation through this method, after
// it has called Err or Done. Once the derived context exists, it must therefore be the one that is asked.
func (c *Context) Value(key any) any {
	if d := c.derived.Load(); d != nil {
		return d.Value(key)
	}
	return c.parent.Value(key)
}

// derive returns the standard context that c stands for, and creates it on the first call.
func (c *Context) derive() context.Context {
	if d := c.derived.Load(); d != nil {
		return d.Context
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	if c.derived.Load() == nil {
		child, cancel := c.condition.Derive(c.parent)
		if c.released.Load() {
			cancel()
		}
		c.derived.Store(&derivedContext{child, cancel})
	}
	return c.derived.Load().Context
}

// Timeout is a lazy context with a deadline.
type Timeout struct {
	Context
	deadline deadline
}

// WithTimeout is the lazy form of [context.WithTimeout]. Call [Context.Release] when the work has finished.
func WithTimeout(parent context.Context, timeout time.Duration) *Timeout {
	t := &Timeout{deadline: deadline{time.Now().Add(timeout)}}
	t.Init(parent, &t.deadline)
	return t
}

// Deadline returns the end of the timeout, or the parent's deadline if that is earlier.
func (t *Timeout) Deadline() (time.Time, bool) {
	if inherited, ok := t.parent.Deadline(); ok && inherited.Before(t.deadline.at) {
		return inherited, true
	}
	return t.deadline.at, true
}

// deadline is the [Condition] that a time has come.
type deadline struct{ at time.Time }

func (d *deadline) Met() bool { return time.Until(d.at) <= 0 }

func (d *deadline) Derive(parent context.Context) (context.Context, func()) {
	return context.WithDeadline(parent, d.at)
}
