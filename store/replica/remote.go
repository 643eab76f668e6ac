package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/store/replica/bucket"
	"github.com/oncelog/oncelog/store/replica/internal/stall"
)

const (
	logPrefix = "log/"
	pageSize  = 1000

	// attemptTime is how long a request may make no progress.
	attemptTime = 5 * time.Second
	// hedgeAfter is how long a request that others wait for may make no progress before it is sent a second time. The first
	// one then goes on for up to slowAttemptTime, in case that the bucket is only slow.
	hedgeAfter      = 2 * time.Second
	slowAttemptTime = 150 * time.Second
	// patience is how long a command, or a server that starts, tries to reach the bucket.
	patience = 10 * time.Second
)

// retryPolicy says when to give up on a request.
type retryPolicy struct {
	patience       time.Duration // without progress; 0: for ever
	despiteRefusal bool
	logFailures    bool
}

var (
	commandPolicy = &retryPolicy{patience: patience}
	// A server that has found its bucket waits for it. But until it has caught up, only its exit can tell of a refusal.
	catchUpPolicy = &retryPolicy{logFailures: true}
	servingPolicy = &retryPolicy{despiteRefusal: true, logFailures: true}
	// Bases and clean-ups give up, so that their failure becomes known.
	upkeepPolicy = &retryPolicy{patience: slowAttemptTime, logFailures: true}
)

func slotName(slot uint64) string { return fmt.Sprintf("%s%020d", logPrefix, slot) }

// parseSlot reports false for a name that is not that of a slot.
func parseSlot(name string) (uint64, bool) {
	slot, err := strconv.ParseUint(strings.TrimPrefix(name, logPrefix), 10, 64)
	return slot, err == nil && name == slotName(slot)
}

// remote is a bucket whose requests are counted, given up when they stall, and repeated until they get an answer.
type remote struct {
	bucket bucket.Bucket
	log    *slog.Logger
	policy atomic.Pointer[retryPolicy]
	*outcomes
}

func newRemote(b bucket.Bucket, log *slog.Logger) *remote {
	return (&remote{bucket: b, log: log, outcomes: &outcomes{requests: map[[2]string]int64{}}}).with(commandPolicy)
}

// with returns the same bucket with another policy.
func (r *remote) with(p *retryPolicy) *remote {
	other := &remote{bucket: r.bucket, log: r.log, outcomes: r.outcomes}
	other.policy.Store(p)
	return other
}

// requestError is the failure of a request, which is worth repeating.
type requestError struct{ error }

func (e requestError) Unwrap() error { return e.error }

// note counts the outcome of a request, and marks a failure as a [requestError].
func (r *remote) note(ctx context.Context, operation string, err error) error {
	outcome := "error"
	switch {
	case err == nil:
		outcome = "ok"
	case errors.Is(err, bucket.ErrExists):
		outcome = "exists"
	case errors.Is(err, bucket.ErrMissing):
		outcome = "missing"
	case ctx.Err() != nil:
		return ctx.Err() // no fault of the bucket
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		err = errSilent
	}
	if outcome != "error" {
		r.count(operation, outcome, nil)
		return err
	}
	if before := r.count(operation, outcome, err); r.policy.Load().logFailures && time.Since(before.at) > time.Minute {
		r.log.WarnContext(ctx, "a request to the bucket has failed", slog.String("operation", operation), slog.Any("error", err))
	}
	return requestError{err}
}

// retry repeats a function for as long as it fails with a [requestError], and the policy allows.
func (r *remote) retry(ctx context.Context, try func(context.Context) error) error {
	start, err := time.Now(), try(ctx)
	if time.Since(start) > attemptTime { // it has made progress for a while
		start = time.Now().Add(-attemptTime)
	}
	for pause := 25 * time.Millisecond; ; pause = min(2*pause, 800*time.Millisecond) {
		failed, again := errors.AsType[requestError](err)
		switch policy := r.policy.Load(); {
		case !again:
			return err
		case !policy.despiteRefusal && (errors.Is(err, bucket.ErrRefused) || errors.Is(err, bucket.ErrNoBucket)):
			return failed.error
		case policy.patience > 0 && time.Since(start) >= max(policy.patience, r.bucketPatience()):
			return fmt.Errorf("the bucket cannot be reached: %w", failed.error)
		}
		if err := sleep(ctx, pause); err != nil {
			return err
		}
		err = try(stall.Detach(ctx))
	}
}

// bucketPatience returns for how long the bucket wants failed requests to be repeated, as while its credentials are not ready.
func (r *remote) bucketPatience() time.Duration {
	if b, ok := r.bucket.(interface{ Patience() time.Duration }); ok {
		return b.Patience()
	}
	return 0
}

// hedged is like retry, for requests that may be carried out twice. try is told how long a request may make no progress.
// Nobody can tell a request that hangs from one that is slow, so a second series of attempts soon runs beside the first,
// and the earlier result counts.
func hedged[T any](ctx context.Context, r *remote, try func(ctx context.Context, limit time.Duration) (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result, 2)
	start := func(ctx context.Context, limit time.Duration) {
		running.Go(func() {
			var last result
			last.err = r.retry(ctx, func(ctx context.Context) (err error) {
				last.value, err = try(ctx, limit)
				return err
			})
			results <- last
		})
	}
	stalled := make(chan struct{})
	watched, timer := stall.Watch(ctx, hedgeAfter, func() { close(stalled) })
	defer timer.Stop()
	start(watched, slowAttemptTime)
	var earlier result
	select {
	case earlier = <-results:
	case <-stalled:
		start(stall.Detach(ctx), attemptTime)
		earlier = <-results
	}
	return earlier.value, earlier.err
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// attempt makes one request, and gives it up after some time without progress.
func (r *remote) attempt(ctx context.Context, operation string, limit time.Duration, request func(context.Context) error) error {
	limited, cancel := stall.Limit(ctx, limit)
	defer cancel()
	return r.note(ctx, operation, request(limited))
}

// create makes one attempt.
func (r *remote) create(ctx context.Context, limit time.Duration, name string, content []byte) error {
	return r.attempt(ctx, "put", limit, func(ctx context.Context) error { return r.bucket.Create(ctx, name, content) })
}

func (r *remote) delete(ctx context.Context, name string) error {
	err := r.retry(ctx, func(ctx context.Context) error {
		return r.attempt(ctx, "delete", attemptTime, func(ctx context.Context) error { return r.bucket.Delete(ctx, name) })
	})
	if err != nil {
		return fmt.Errorf("delete %s: %w", name, err)
	}
	return nil
}

// list is hedged because one page can take minutes, where a bucket with versioning has many delete markers to skip.
func (r *remote) list(ctx context.Context, prefix, after string, count int) ([]bucket.Entry, error) {
	return hedged(ctx, r, func(ctx context.Context, limit time.Duration) (found []bucket.Entry, err error) {
		err = r.attempt(ctx, "list", limit, func(ctx context.Context) (err error) {
			found, err = r.bucket.List(ctx, prefix, after, count)
			return err
		})
		return found, err
	})
}

// anySize is the limit of a read that needs none.
const anySize = mostGroupBytes + mostGroupBytes/2

var errLarge = errors.New("the object is too large")

// get returns an object of at most so many bytes. It fails with [bucket.ErrMissing] and errLarge.
func (r *remote) get(ctx context.Context, name string, most int64) ([]byte, error) {
	d, err := r.download(ctx, name, wholeObject)
	if err != nil {
		return nil, err
	}
	defer d.close()
	if d.size > most {
		return nil, errLarge
	}
	var all bytes.Buffer
	all.Grow(int(d.size) + bytes.MinRead)
	_, err = all.ReadFrom(d)
	return all.Bytes(), err
}

// read returns the object in a slot. It fails like get and parse.
func (r *remote) read(ctx context.Context, slot uint64, most int64) (*object, error) {
	content, err := r.get(ctx, slotName(slot), most)
	if err != nil {
		return nil, err
	}
	return parse(slot, content)
}

// errTaken means that somebody else has a slot.
var errTaken = errors.New("the slot is taken")

// put fills a slot. If somebody else has it, it fails with errTaken, and returns what is there. An attempt that has
// failed may have been carried out, so it only ever sends the same bytes again, and finding them there is a success.
func (r *remote) put(ctx context.Context, slot uint64, content []byte) (other []byte, err error) {
	return hedged(ctx, r, func(ctx context.Context, limit time.Duration) ([]byte, error) {
		exists := r.create(ctx, limit, slotName(slot), content)
		if !errors.Is(exists, bucket.ErrExists) {
			return nil, exists
		}
		found, err := r.get(ctx, slotName(slot), anySize)
		switch {
		case errors.Is(err, bucket.ErrMissing):
			return nil, r.missingAfterAll(ctx, exists)
		case err == nil && !bytes.Equal(found, content):
			return found, errTaken
		}
		return nil, err
	})
}

// missingAfterAll returns the [requestError] for a write that has failed with [bucket.ErrExists], although a read finds no
// object. Google answers so when it refuses a write. Elsewhere the object was cleaned up in between, or the other write
// has failed after all.
func (r *remote) missingAfterAll(ctx context.Context, exists error) error {
	var unclear interface{ IfMissing() error }
	if errors.As(exists, &unclear) {
		return r.note(ctx, "put", unclear.IfMissing())
	}
	return requestError{bucket.ErrMissing}
}
