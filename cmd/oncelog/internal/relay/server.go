package relay

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/endpoint"
	"github.com/oncelog/oncelog/producer"
)

// A server retries the requests to one side of the relay. Like the Go client, it logs one line when they have kept
// failing for a while and one when they succeed again, however many partitions are affected.
type server struct {
	url         string
	isTarget    bool
	logf        func(format string, args ...any)
	gracePeriod time.Duration
	isFinal     func(error) bool // may be nil; see [Config.IsFinalOnSource]

	responded atomic.Bool // a request has succeeded, so the URL is right

	mu          sync.Mutex
	stalled     int       // the calls of retry that have been failing for longer than gracePeriod
	outageStart time.Time // zero if there is no outage
}

// retry calls try until it succeeds, fails permanently, or ctx ends. try must be safe to repeat. The error
// names the server.
func (s *server) retry(ctx context.Context, try func() error) error {
	return s.retryIf(ctx, s.isTemporary, try)
}

// retryOptional is retry for a request that the relay can do without. It gives up if a proxy refuses the request,
// because that proxy may pass only the routes that are needed to move records.
func (s *server) retryOptional(ctx context.Context, try func() error) error {
	return s.retryIf(ctx, func(e *producer.Error) bool { return e.Retryable }, try)
}

func (s *server) retryIf(ctx context.Context, isTemporary func(*producer.Error) bool, try func() error) error {
	var firstFailure time.Time
	var stalled bool

	err := producer.Retry(ctx, func() error {
		err := try()
		e, ok := errors.AsType[*producer.Error](err)
		if ok && s.isFinal != nil && s.isFinal(e) {
			e.Retryable = false
			return err
		}
		if !ok || ctx.Err() != nil || !isTemporary(e) {
			return err
		}
		e.Retryable = true

		if firstFailure.IsZero() {
			firstFailure = time.Now()
		}
		if !stalled && time.Since(firstFailure) >= s.gracePeriod {
			stalled = true
			s.noteStall(firstFailure, err)
		}
		return err
	})

	s.noteResult(stalled, err)
	return s.markError(err)
}

// markError marks err, unless it is nil, as coming from this server.
func (s *server) markError(err error) error {
	if s.isTarget {
		return endpoint.TargetError(s.url, err)
	}
	return endpoint.SourceError(s.url, err)
}

// isTemporary reports whether a failure is part of an outage. That includes more than the Go client retries by
// itself, because a relay must outlast anything that a restart of a server or a proxy cures.
func (s *server) isTemporary(e *producer.Error) bool {
	switch {
	case e.Retryable:
		return true
	case e.FromServer:
		return isAny(e, producer.CodeStorageFailed, producer.CodeStorageFull, producer.CodeInternal)
	}

	// Some proxies respond with 404 while they have no backend. At startup, a wrong URL is the likelier cause.
	fromProxy := e.Status != 0 && e.Status != http.StatusRequestEntityTooLarge
	return fromProxy && s.responded.Load()
}

func (s *server) noteStall(since time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.stalled++
	if s.outageStart.IsZero() {
		s.outageStart = since
		cause := strings.TrimPrefix(cli.FormatError(s.markError(err)), s.url+": ")
		s.logf("requests to %s keep failing, and are being retried: %s", s.url, cause)
	}
}

// noteResult records the end of a call of retry. An outage lasts until no call is stalled, so that a partition that
// keeps failing is not hidden by the successes of others.
func (s *server) noteResult(wasStalled bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if wasStalled {
		s.stalled--
	}
	if err != nil {
		return
	}

	s.responded.Store(true)
	if s.stalled == 0 && !s.outageStart.IsZero() {
		lasted := time.Since(s.outageStart).Round(time.Second)
		s.outageStart = time.Time{}
		s.logf("requests to %s succeed again, after %s", s.url, lasted)
	}
}
