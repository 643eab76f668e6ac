package observe

import (
	"context"
	"errors"

	"github.com/oncelog/oncelog/store"
)

// A producer whose first batch was refused has a gap, but no state that could expire. If it never comes back, nothing
// would end its finding. So a request to expire such a producer ends the gap instead.

// An expiryObserver intercepts [store.Expiry] for an [Engine]. The Engine cannot have the method itself, or
// [store.As] would find it even if the wrapped engine cannot expire producers.
type expiryObserver struct {
	store.Engine
	expiry   store.Expiry
	observer *Engine
}

// withExpiryObserver wraps inner in an expiryObserver, if it can expire producers.
func withExpiryObserver(inner store.Engine, observer *Engine) store.Engine {
	expiry, ok := store.As[store.Expiry](inner)
	if !ok {
		return inner
	}
	return &expiryObserver{Engine: inner, expiry: expiry, observer: observer}
}

// Unwrap returns the wrapped engine, for [store.As].
func (e *expiryObserver) Unwrap() store.Engine { return e.Engine }

// ExpireProducer implements [store.Expiry]. For a producer without state it fails, as that interface promises, but with
// a gapEndedError if it has ended a gap.
func (e *expiryObserver) ExpireProducer(ctx context.Context, p store.Partition, id int64) error {
	err := e.expiry.ExpireProducer(ctx, p, id)
	missing, ok := errors.AsType[*store.Error](err)
	if !ok || missing.Code != store.CodeUnknownProducerID {
		return err
	}

	// The gaps of the epochs that have expired raise no alarm, and remain as a report of their missing records.
	expiredEpoch := int64(-1)
	if tombstone := missing.Sequence; tombstone != nil {
		expiredEpoch = tombstone.LastEpoch
	}
	if !e.observer.dropGapsAfterEpoch(producerKey{p, id}, expiredEpoch) {
		return err
	}

	e.observer.saveGaps(ctx)
	return gapEndedError{err}
}

// A gapEndedError is the error for a producer that had no state to expire, but whose gap has been ended.
type gapEndedError struct{ error }

func (e gapEndedError) Unwrap() error { return e.error }

// HasEndedGap marks the error for package server, which reports it as a success.
func (gapEndedError) HasEndedGap() {}

// dropGapsAfterEpoch stops tracking a producer's gaps in later epochs, and reports whether it had any.
func (e *Engine) dropGapsAfterEpoch(k producerKey, epoch int64) (hasDropped bool) {
	e.mu.Lock()
	defer e.mu.Unlock()

	for _, g := range e.gaps.byProducer[k] {
		if g.Producer.Epoch > epoch {
			e.dropGap(g)
			hasDropped = true
		}
	}
	return hasDropped
}
