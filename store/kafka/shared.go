package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shared is a client whose connections carry the requests of all callers. If a request is cancelled, package kgo closes
// its connection, and all others on it fail. So a caller who hangs up must not cancel one: use Request or [ask].
type shared struct{ unguarded *kgo.Client }

// answerTime is how long a broker that is well takes at most to answer.
const answerTime = 2 * time.Second

// Request implements [kmsg.Requestor].
func (c shared) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return ask(ctx, c, func(ctx context.Context, _ *kadm.Client) (kmsg.Response, error) { return c.unguarded.Request(ctx, req) })
}

// ask calls do with a context that ends with ctx, but not before answerTime has passed.
func ask[T any](ctx context.Context, c shared, do func(context.Context, *kadm.Client) (T, error)) (out T, err error) {
	if ctx.Err() != nil {
		return out, ctx.Err()
	}
	start := time.Now()
	patient, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(answerTime-time.Since(start), cancel) })
	defer stop()
	if out, err = do(patient, kadm.NewClient(c.unguarded)); err != nil && patient.Err() != nil {
		err = ctx.Err()
	}
	return out, err
}

// coordinators returns the client for one request about a consumer group or a transaction.
func (s *Store) coordinators() shared {
	s.groupRequests.Add(1)
	return shared{s.groups.Load()}
}

// renewAfter is how many requests the client for coordinators sends before it is replaced. It remembers the coordinator of
// every group that it was ever asked about, and each idempotency key of a transaction has a group.
const renewAfter = 50_000

// renew replaces the client for coordinators if that is due.
func (s *Store) renew(ctx context.Context) {
	if s.groupRequests.Load() < renewAfter || s.enter() != nil {
		return
	}
	defer s.leave()
	next, err := kgo.NewClient(s.groups.Load().Opts()...)
	if err != nil {
		return
	}
	if next.Ping(ctx) != nil {
		next.Close()
		return
	}
	s.groupRequests.Store(0)
	time.AfterFunc(2*leaderTimeout, s.groups.Swap(next).Close) // after its last requests
}
