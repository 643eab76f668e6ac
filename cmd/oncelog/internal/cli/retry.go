package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/endpoint"
	"github.com/oncelog/oncelog/producer"
)

// RetryFlags provide --give-up-after and a retry loop, for commands that keep trying while the server is
// unavailable.
type RetryFlags struct {
	GiveUpAfter time.Duration `default:"1m" placeholder:"TIME" help:"How long to keep retrying if the server does not respond. Default ${default}."`

	Outage *OutageReporter `kong:"-"`
	// IsFinal, unless it is nil, selects the retryable errors that this command cannot recover from.
	IsFinal func(error) bool `kong:"-"`
}

// A RetryingCommand is a command that embeds both [RetryFlags] and [CredentialFlags].
type RetryingCommand interface {
	PrepareRetries(out io.Writer, isFinal func(error) bool)
	IsEnvironmentTokenExpired(err error) bool
}

// PrepareRetries sets the fields that are not flags. Outages are reported to out.
func (r *RetryFlags) PrepareRetries(out io.Writer, isFinal func(error) bool) {
	r.Outage, r.IsFinal = &OutageReporter{Out: out}, isFinal
}

// Retry calls try until it succeeds, fails permanently, or --give-up-after has elapsed. That time counts from
// the first failure, because a long poll may have been waiting normally before it failed.
func (r *RetryFlags) Retry(ctx context.Context, try func() error) error {
	limited, cancel := context.WithCancel(ctx)
	defer cancel()

	var last error // the last retryable error before --give-up-after elapsed
	reported := false
	err := producer.Retry(limited, func() error {
		err := try()
		e, ok := errors.AsType[*producer.Error](err)
		if ok && r.IsFinal != nil && r.IsFinal(err) {
			e.Retryable = false
		}

		if ok && e.Retryable && limited.Err() == nil {
			if last == nil {
				time.AfterFunc(r.GiveUpAfter, cancel)
			}

			// A single 504 is not worth a message, because that is how a proxy ends an idle long poll.
			isIdlePoll := last == nil && e.Status == http.StatusGatewayTimeout
			if IsRateLimited(err) {
				r.Outage.RateLimited(err, r.GiveUpAfter)
			} else if !reported && !isIdlePoll {
				r.Outage.RetryStarted(err, r.GiveUpAfter)
				reported = true
			}
			last = err
		}
		return err
	})

	if reported {
		// After ctx has ended, try may have returned nil without reaching the server.
		r.Outage.RetryFinished(err == nil && ctx.Err() == nil)
	}

	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case limited.Err() != nil:
		return fmt.Errorf("given up: %w", cmp.Or(last, err))
	}
	return err
}

// IsRateLimited reports whether a quota of the server, or a proxy's rate limit, has refused a request.
func IsRateLimited(err error) bool {
	e, ok := errors.AsType[*producer.Error](err)
	return ok && (e.Code == producer.CodeRateLimited || e.Status == http.StatusTooManyRequests)
}

// An OutageReporter tells the user why a command has stalled. It prints one message when the server stops
// responding and one when it responds again, however many calls are being retried.
type OutageReporter struct {
	Out     io.Writer
	mu      sync.Mutex
	failing int    // number of calls that are currently being retried
	prefix  string // names the server that has failed, if the command has two

	rateLimitNotice sync.Once
}

// RateLimited records that a rate limit has refused a call, which will be retried for up to limit. That is no outage.
// It is reported only once, because a command that runs under a quota waits before most of its requests.
func (o *OutageReporter) RateLimited(err error, limit time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.rateLimitNotice.Do(func() {
		fmt.Fprintf(o.Out, "oncelog: %s; retrying for up to %s whenever that happens\n",
			FormatError(err), FormatDuration(limit))
	})
}

// RetryStarted records that a call has failed with err, and will be retried for up to limit.
func (o *OutageReporter) RetryStarted(err error, limit time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failing++
	if o.failing > 1 {
		return
	}

	if server, ok := errors.AsType[*endpoint.Error](err); ok {
		o.prefix = server.URL + ": "
	}
	fmt.Fprintf(o.Out, "oncelog: %s; retrying for up to %s\n", FormatError(err), FormatDuration(limit))
}

// RetryFinished records the end of a call that was passed to RetryStarted. ok says whether it has succeeded.
func (o *OutageReporter) RetryFinished(ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failing--
	if o.failing == 0 && ok {
		fmt.Fprintf(o.Out, "oncelog: %sthe server answers again\n", o.prefix)
	}
}
