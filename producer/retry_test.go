package producer_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestRetryEndsWithTheContextsErrorAndTheLastFailure(t *testing.T) {
	failure := &producer.Error{Code: producer.CodeUnreachable, Retryable: true, Outcome: openapi.NotApplied, Err: errReset}
	for name, c := range map[string]struct {
		retry       func(context.Context) error
		wantOutcome openapi.Outcome
		wrapped     bool
	}{
		"during a backoff": {retry: func(context.Context) error { return failure }, wantOutcome: openapi.NotApplied},
		"wrapped": {
			retry:       func(context.Context) error { return fmt.Errorf("loading: %w", failure) },
			wantOutcome: openapi.NotApplied, wrapped: true,
		},
		"during an attempt": {retry: func(ctx context.Context) error {
			<-ctx.Done()
			return &producer.Error{Code: producer.CodeCanceled, Retryable: true, Outcome: openapi.Unknown, Err: ctx.Err()}
		}, wantOutcome: openapi.Unknown},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			attempts := 0
			err := producer.Retry(ctx, func() error {
				if attempts++; attempts == 1 {
					return failure
				}
				return c.retry(ctx)
			})

			for _, want := range []error{context.DeadlineExceeded, errReset, producer.CodeUnreachable} {
				if !errors.Is(err, want) {
					t.Fatalf("%s: got %v, want it to wrap %v", name, err, want)
				}
			}
			if !strings.Contains(err.Error(), errReset.Error()) {
				t.Errorf("%s: got %q, want it to contain %q", name, err, errReset)
			}

			if _, ok := err.(*producer.Error); ok == c.wrapped || producer.OutcomeOf(err) != c.wantOutcome {
				t.Errorf("%s: got a %T with the outcome %s, want the outcome %s (wrapped: %t)",
					name, err, producer.OutcomeOf(err), c.wantOutcome, c.wrapped)
			}
			if errors.Is(failure, context.DeadlineExceeded) {
				t.Errorf("%s: the caller's error was modified", name)
			}
		})
	}
}
