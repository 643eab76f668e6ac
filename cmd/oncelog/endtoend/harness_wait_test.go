package endtoend

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// retryTransient tries again what a killed or starting server has left open.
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

// eventually tries again until try gives nil: a server looks at its files every second.
func eventually(t testing.TB, try func() error) {
	t.Helper()
	var err error
	for deadline := time.Now().Add(startTimeout); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if err = try(); err == nil {
			return
		}
	}
	t.Fatal(err)
}

// errorUnless returns an error for [eventually] unless a condition holds.
func errorUnless(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// wantErrorCode expects an error of a code.
func wantErrorCode(t *testing.T, err error, code producer.Code) {
	t.Helper()
	if !errors.Is(err, code) {
		t.Fatalf("got %v, want %s", err, code)
	}
}

// waitUntil waits until ok. It asks less often as time goes on, to leave the processors to other tests.
func waitUntil(t *testing.T, within time.Duration, what string, ok func() bool) {
	t.Helper()
	for start := time.Now(); !ok(); time.Sleep(2*time.Millisecond + min(time.Since(start)/4, 50*time.Millisecond)) {
		if time.Since(start) > within {
			t.Fatalf("not within %v: %s", within, what)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
