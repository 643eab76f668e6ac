package producer

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// errorClass is what an answer means for the batch that was sent.
type errorClass uint8

const (
	// stored: now or before.
	stored errorClass = iota
	// unknown: it may be stored. Only the same again finds out.
	unknown
	// notSent: the request did not leave this machine.
	notSent
	// retryable: refused, and the same may be taken in a moment.
	retryable
	// outOfOrder: refused because an earlier sequence is missing.
	outOfOrder
	// batchTooLarge: refused as too large.
	batchTooLarge
	// rejected: for good, by what it is.
	rejected
	// producerExpired: refused because the server has let the producer's state go, and has
	// said what it had stored.
	producerExpired
	// unknownProducerID: the server does not know the producer id.
	unknownProducerID
	// sequenceConflict: the sequences are taken by another payload or other boundaries.
	sequenceConflict
	// fatal: nothing that this producer sends will be taken any more.
	fatal
)

// classify is the retry table. Statuses that a proxy may have sent, or that a server may send after the
// commit, all mean unknown, whatever their text: a request that was doubled on its way has two
// outcomes and one answer. Neither is a proxy's 4xx a proof that nothing was stored, and it may pass.
func classify(e *Error) errorClass {
	switch {
	case e == nil:
		return stored
	case e.Code == CodeProducerFenced, e.Code == CodeProducersExhausted:
		return fatal // whatever became of the batch
	case e.Status == http.StatusRequestTimeout, e.Status == http.StatusTooManyRequests, e.Status >= 500:
		return unknown
	case e.Status == 0 && e.Code == CodeInvalidArgument:
		return rejected
	case e.Status == 0 && e.Outcome == openapi.NotApplied:
		return notSent
	case e.Status == http.StatusRequestEntityTooLarge && e.Err == nil:
		return batchTooLarge // of an answer that was cut off, the status alone proves nothing
	case !e.FromServer, e.Outcome != openapi.NotApplied:
		return unknown
	}
	switch e.Code {
	case CodeOutOfOrderSequence:
		return outOfOrder
	case CodeProducerExpired:
		return producerExpired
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

// isRetryableRejection reports whether e is a response that refuses a request only for the moment. A proxy may have
// duplicated that request, and the server may accept the copy even after the client has given up.
func isRetryableRejection(e *Error) bool { return e != nil && e.Status != 0 && e.Retryable }

// rejectionAppliesToAllAttempts reports whether e is a final refusal that a copy of an earlier attempt would have got too. A refusal
// of the credentials is not, because they may have been valid when the copy arrived.
func rejectionAppliesToAllAttempts(e *Error) bool {
	return !e.Retryable && e.Status != 0 && e.Status != http.StatusUnauthorized && e.Status != http.StatusForbidden
}

// backoff is how long to wait before trying again: base, doubled per failure up to
// max, plus or minus a fifth, so that many clients do not come back as one (Kafka's
// retry.backoff.ms, KIP-580).
type backoff struct {
	base, max time.Duration
}

var defaultBackoff = backoff{base: 100 * time.Millisecond, max: time.Second}

// delay is the wait after a number of failures in a row, or what the server asks for if that
// is longer.
func (b backoff) delay(failures int, retryAfter time.Duration) time.Duration {
	d := b.max
	if failures < 30 && b.base<<failures < b.max {
		d = b.base << failures
	}
	d += time.Duration((rand.Float64()*0.4 - 0.2) * float64(d))
	return max(d, retryAfter)
}

// Retry calls try until it succeeds, fails for good, or ctx ends, with growing pauses. It then
// returns the last error. Fit for requests that may be repeated: reads, claims, commits, and
// appends with a sequence or a key.
func Retry(ctx context.Context, try func() error) error { return retry(ctx, defaultBackoff, try) }

func retry(ctx context.Context, b backoff, try func() error) error {
	for failures := 0; ; failures++ {
		err := try()
		e, ok := errors.AsType[*Error](err)
		if !ok || !e.Retryable || !sleep(ctx, b.delay(failures, e.RetryAfter)) {
			return err
		}
	}
}

// sleep waits for d and reports whether ctx outlived it.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
