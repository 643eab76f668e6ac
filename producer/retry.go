package producer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer/internal/durations"
	"github.com/oncelog/oncelog/producer/internal/outage"
)

// An errorClass says what the result of an append request means for its batch, and so whether the batch is
// retried, split or failed.
type errorClass uint8

const (
	// stored means that the server has the batch, from this request or from an earlier attempt.
	stored errorClass = iota
	// unknown means that the server may have stored the batch. Resending it with the same sequence is safe, and
	// resolves the outcome.
	unknown
	// notSent means that the request never left this machine, for example because no connection could be made.
	// A failed dial has this class behind any transport, or an outage would fail the batches of every program that
	// merely traces its requests. Only the reported outcome allows for a transport that retries.
	notSent
	// retryable means that the server rejected the batch for a temporary reason, and may accept it after a
	// backoff.
	retryable
	// outOfOrder means that the server rejected the batch because an earlier sequence number is missing.
	outOfOrder
	// batchTooLarge means that the server or a proxy rejected the batch for its size. Smaller parts of it may
	// be accepted.
	batchTooLarge
	// rejected means that the batch was rejected permanently, so a retry would fail too.
	rejected
	// producerExpired means that the server rejected the batch because the producer's state has expired. The
	// response contains the last stored sequence, if the server still knows it.
	producerExpired
	// unknownProducerID means that the server does not know the producer ID, so a new one must be allocated.
	unknownProducerID
	// sequenceConflict means that the server has already stored the batch's sequence numbers, but with a
	// different payload or different batch boundaries.
	sequenceConflict
	// fatal means that the server will accept nothing more from this producer, for example because it has been
	// fenced.
	fatal
)

// classify maps the error of a request to the class that decides how its batch is retried. A nil error means
// that the batch is stored.
//
// The statuses 408, 429 and 5xx mean an unknown outcome, even if the body says not-applied. A proxy may have
// sent them, the server may have sent them after committing, or the request may have been duplicated in
// transit, so that the response describes only one of two copies. A proxy's 4xx other than 413 is unknown too:
// it does not prove that nothing was stored, and its cause may be temporary.
func classify(e *Error) errorClass {
	switch {
	case e == nil:
		return stored
	case e.Code == CodeProducerFenced, e.Code == CodeProducersExhausted:
		// These errors stop the producer whether or not the batch was stored.
		return fatal
	case e.Status == http.StatusRequestTimeout, e.Status == http.StatusTooManyRequests, e.Status >= 500:
		return unknown
	case e.Status == 0 && e.Code == CodeInvalidArgument:
		return rejected
	case e.isFailedDial, e.Status == 0 && e.Outcome == openapi.NotApplied:
		return notSent
	case e.Status == http.StatusRequestEntityTooLarge && e.Err == nil:
		// A 413 counts only if the whole response arrived. The status of a truncated response proves nothing.
		return batchTooLarge
	case e.FromServer && e.Code == CodeProducerExpired:
		// The outcome is unknown if a gateway cannot tell whether an earlier attempt was stored. No retry would change that.
		return producerExpired
	case !e.FromServer, e.Outcome != openapi.NotApplied:
		return unknown
	}

	switch e.Code {
	case CodeOutOfOrderSequence:
		return outOfOrder
	case CodeUnknownProducerID:
		return unknownProducerID
	case CodeSequenceReused, CodeSequenceOverlap:
		return sequenceConflict
	default:
		switch {
		case e.Retryable:
			return retryable
		case e.Code == CodeUnauthenticated:
			return fatal
		}
		return rejected
	}
}

// isRetryableRejection reports whether e is an HTTP response that rejects a request only temporarily. Such a
// response does not prove that nothing will be stored: if a proxy duplicated the request, the server may still
// accept the copy.
func isRetryableRejection(e *Error) bool { return e != nil && e.Status != 0 && e.Retryable }

// isPermanentNonAuthError reports whether e is a non-retryable HTTP error other than 401 or 403. The
// server would reject every copy of such a request, so none can have been applied. After a 401 or 403, another
// copy may have arrived while the credentials were still valid.
func isPermanentNonAuthError(e *Error) bool {
	return !e.Retryable && e.Status != 0 && e.Status != http.StatusUnauthorized && e.Status != http.StatusForbidden
}

// A backoff is an exponential backoff policy. The delay starts at base and doubles with each failure, up to
// max. It has 20% jitter, so that clients do not all retry at once (like Kafka's retry.backoff.ms; see
// KIP-580).
type backoff struct {
	base, max time.Duration
}

var defaultBackoff = backoff{base: 100 * time.Millisecond, max: time.Second}

// delay returns the wait before the next attempt. failures is the number of consecutive failures before the
// latest one. The server's Retry-After takes precedence if it is longer.
func (b backoff) delay(failures int, retryAfter time.Duration) time.Duration {
	d := b.max
	if failures < 30 && b.base<<failures < b.max {
		d = b.base << failures
	}
	d += time.Duration((rand.Float64()*0.4 - 0.2) * float64(d))
	return max(d, retryAfter)
}

// Retry calls try until it succeeds, until it returns anything but a retryable [*Error], or until ctx ends. It
// returns the error of the last call. Between calls it backs off exponentially from 100 ms to 1 s, or for as
// long as the server's Retry-After header asks. It logs nothing.
//
// If ctx ends the retries, the error matches both ctx's error and the last failure with [errors.Is].
//
// Use Retry only for requests that are safe to repeat: reads, claims, commits, and appends with a [Sequence] or
// an idempotency key.
func Retry(ctx context.Context, try func() error) error { return retry(ctx, defaultBackoff, try) }

// retry implements [Retry] for any backoff policy. If an outage monitor is watching the loop through ctx,
// retry reports each attempt to it; see package [outage].
func retry(ctx context.Context, b backoff, try func() error) error {
	loop := outage.FromContext(ctx)
	var lastFailure error
	for failures := 0; ; failures++ {
		began := time.Now()
		err := try()
		e := asError(err)
		switch {
		case err == nil && ctx.Err() == nil:
			loop.Succeeded(ctx)
			return nil
		case err == nil:
			// The loop was cancelled, so try may have returned without sending a request.
			return nil
		case errors.Is(err, ctx.Err()) && lastFailure != nil:
			// The attempt was interrupted, so only the one before it tells why the loop was still running.
			return extendCause(err, func(cause error) error {
				return outage.WithLastFailure(cmp.Or(cause, ctx.Err()), lastFailure)
			})
		case errors.Is(err, ctx.Err()), e == nil, !e.Retryable:
			return err
		}

		// An attempt can reach the server before it fails, as when a proxy ends an idle wait for a topic. If such
		// attempts raised the backoff, its delay could make a short restart last long enough to count as an outage.
		if !loop.IsFailing() {
			failures = 0
		}

		lastFailure = err
		loop.Failed(ctx, began, err)
		if !durations.Sleep(ctx, b.delay(failures, e.RetryAfter)) {
			return extendCause(err, func(cause error) error {
				return lastAttemptError{cmp.Or(cause, ctx.Err()), ctx.Err()}
			})
		}
	}
}

// retryWrite repeats an idempotent request until it succeeds or fails permanently, ctx ends, or the delivery timeout
// passes. The outcome of its error covers all attempts.
func (p *Producer) retryWrite(ctx context.Context, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, p.cfg.deliveryTimeout, CodeDeliveryTimeout)
	defer cancel()

	var outcomeUnknown, duplicateMayBeApplied bool
	err := p.retry(ctx, func() error {
		err := attempt(ctx)
		if e := asError(err); classify(e) == batchTooLarge {
			// A request that was rejected as too large was not applied, even if the 413 came from a proxy.
			e.Outcome = openapi.NotApplied
		}
		outcomeUnknown = outcomeUnknown || OutcomeOf(err) == openapi.Unknown
		duplicateMayBeApplied = duplicateMayBeApplied || isRetryableRejection(asError(err))
		return err
	})

	e, ok := errors.AsType[*Error](err)
	if !ok {
		return err
	}
	if outcomeUnknown || duplicateMayBeApplied && !isPermanentNonAuthError(e) {
		// The last attempt failed, but an earlier attempt or a duplicate of one may have been applied.
		e.Outcome = openapi.Unknown
	}
	if errors.Is(context.Cause(ctx), CodeDeliveryTimeout) && errors.Is(e, context.DeadlineExceeded) {
		return e.withDeliveryTimeout()
	}
	return err
}

// withDeliveryTimeout returns an error that matches [CodeDeliveryTimeout] in addition to whatever e matches.
func (e *Error) withDeliveryTimeout() *Error {
	if errors.Is(e, CodeDeliveryTimeout) {
		return e
	}

	extended := *e
	extended.Err = CodeDeliveryTimeout
	if e.Err != nil {
		extended.Err = fmt.Errorf("%w (%w)", e.Err, CodeDeliveryTimeout)
	}
	return &extended
}

// asDeliveryTimeoutIfBlocked lets the caller of a keyed append or a transaction test for one code, whether the time
// has run out during the write or during the wait for the topic's metadata.
func asDeliveryTimeoutIfBlocked(e *Error) *Error {
	if e.Code != CodeBlocked {
		return e
	}
	return e.withDeliveryTimeout()
}

// extendCause returns extend(err). For an [*Error], it returns a copy with an extended Err field instead, so that
// callers can still assert the error's type, and get the code and outcome of the last attempt.
func extendCause(err error, extend func(cause error) error) error {
	e, ok := err.(*Error) //nolint:errorlint // copying a wrapped *Error would drop its wrappers
	if !ok {
		return extend(err)
	}
	extended := *e
	extended.Err = extend(e.Err)
	return &extended
}

// A lastAttemptError is a failure that was not retried because the context ended. It has the failure's message,
// and matches the context's error too.
type lastAttemptError struct{ failure, contextErr error }

func (e lastAttemptError) Error() string { return e.failure.Error() }

func (e lastAttemptError) Unwrap() []error { return []error{e.failure, e.contextErr} }
