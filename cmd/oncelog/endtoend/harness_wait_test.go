package endtoend

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// retryTransient calls try until it succeeds, fails with an error that is not retryable, or ctx ends. It is for
// requests to a server that is being killed or is starting. It does not fail the test, so any goroutine may call it.
func retryTransient(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}

		e, ok := errors.AsType[*producer.Error](err)
		if !ok || !e.Retryable {
			return err
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("%w; last: %w", ctx.Err(), err)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// poll calls try until it returns nil. If that does not happen within timeout, poll returns the last error. The pauses
// grow with the time spent, to leave CPU time for other tests.
func poll(timeout time.Duration, try func() error) error {
	start := time.Now()
	for {
		err := try()
		if err == nil {
			return nil
		}

		time.Sleep(2*time.Millisecond + min(time.Since(start)/20, 50*time.Millisecond))
		if time.Since(start) >= timeout {
			return fmt.Errorf("timed out after %v: %w", timeout, err)
		}
	}
}

// eventually fails the test unless try returns nil within startTimeout.
func eventually(t testing.TB, try func() error) {
	t.Helper()
	if err := poll(startTimeout, try); err != nil {
		t.Fatal(err)
	}
}

// waitUntil fails the test unless ok returns true within timeout. what describes the condition.
func waitUntil(t *testing.T, timeout time.Duration, what string, ok func() bool) {
	t.Helper()
	must(t, poll(timeout, func() error { return errorUnless(ok(), "still waiting until %s", what) }))
}

// errorUnless returns nil if the condition holds, and otherwise the formatted error. It is meant for [eventually].
func errorUnless(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// wantErrorCode fails the test unless err has the given code.
func wantErrorCode(t *testing.T, err error, code producer.Code) {
	t.Helper()
	if !errors.Is(err, code) {
		t.Fatalf("got %v, want %s", err, code)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
