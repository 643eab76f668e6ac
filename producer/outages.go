package producer

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/oncelog/oncelog/producer/internal/outage"
)

// This file reports a producer's failed requests to its [outage.Monitor], which logs each outage once.

// retry calls try as [Retry] does, but with the producer's backoff, and logs an outage if try keeps failing. A
// worker's transaction is left to the worker's own monitor, or the same outage would be logged twice.
func (p *Producer) retry(ctx context.Context, try func() error) error {
	if outage.IsWatched(ctx) {
		return retry(ctx, p.cfg.backoff, try)
	}

	watched, loop := p.outages.Watch(ctx)
	defer loop.End(ctx)
	return retry(watched, p.cfg.backoff, try)
}

// noteRequestResult records whether the server has served one of the sender's requests, which began at the given
// time. It runs on the sender's goroutine.
func (s *partitionSender) noteRequestResult(began time.Time, err *Error) {
	ctx := s.p.ctx
	if ctx.Err() != nil {
		return // The producer has canceled the request itself.
	}

	switch classify(err) {
	case unknown, notSent, retryable:
		s.lastFailure = err
		if s.p.cfg.retries > 0 {
			s.retryLoop.Failed(ctx, began, err)
		}
	case outOfOrder:
		// This is no sign of recovery, because the batch before this one may still be failing.
	default:
		s.lastFailure = nil
		s.retryLoop.Succeeded(ctx)
	}
}

// newQueueTimeoutError returns the error for a batch that has timed out before its first request. It wraps the
// failure that held the batch up: that of the request for a producer ID, or of an earlier batch.
func (s *partitionSender) newQueueTimeoutError(b *pendingBatch) *Error {
	if b.missingRecords > 0 {
		return b.newDeliveryError(CodeDeliveryTimeout, s.describeIncompleteRepeat(int(b.Count), b.missingRecords))
	}

	e := b.newDeliveryError(CodeDeliveryTimeout, "the batch could not be sent within the delivery timeout")
	if cause := cmp.Or(s.p.identity.allocationErr.Load(), s.lastFailure); cause != nil {
		e.Err = cause
	}
	return e
}

// explainDeadline returns the error of a context that has ended a wait. If its deadline has passed while requests were
// failing, the message names the last failure. Otherwise the error is unchanged, for programs that compare it with ==.
//
// The failure's outcome is left out, and the failure is not wrapped, or [OutcomeOf] could report not-applied for a
// record that is still being retried.
func explainDeadline(ctx context.Context, lastFailure error) error {
	failure := asError(lastFailure)
	if failure == nil || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return ctx.Err()
	}

	cause := *failure
	cause.Outcome = ""
	return deadlineError{outage.WithLastFailure(ctx.Err(), &cause).Error()}
}

// A deadlineError is [context.DeadlineExceeded] with a longer message. It has the same methods, because os.IsTimeout
// and type assertions to net.Error do not unwrap.
type deadlineError struct{ message string }

func (e deadlineError) Error() string { return e.message }
func (deadlineError) Unwrap() error   { return context.DeadlineExceeded }
func (deadlineError) Timeout() bool   { return true }
func (deadlineError) Temporary() bool { return true }
