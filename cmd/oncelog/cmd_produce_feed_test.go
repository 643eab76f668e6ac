package main

import (
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/input"
)

func TestTypedLineDoesNotLinger(t *testing.T) {
	const request = time.Second
	synctest.Test(t, func(t *testing.T) {
		in, typed := io.Pipe()
		go func() {
			defer typed.Close()
			for _, step := range []struct {
				text  string
				pause time.Duration
			}{
				{"alone\n", 2 * request},
				{"alone, and then more during its request\n", request / 2},
				{"more\n", 3*request + request/2},
				{strings.Repeat("the beginning of a flood\n", 1000), 2 * request},
			} {
				_, _ = io.WriteString(typed, step.text)
				time.Sleep(step.pause)
			}
		}()
		var sent []time.Duration
		start := time.Now()
		err := new(produceCmd).startInputReader(in, 1<<20).forwardRecordsToSink(t.Context(), &stdio{in: in, err: io.Discard}, recordSink{
			onRecord: func(*input.Record) error { return nil },
			onIdle: func() error {
				sent = append(sent, time.Since(start))
				time.Sleep(request)
				return nil
			},
		})
		if want := []time.Duration{0, 2 * request, 3*request + linger, 6*request + linger}; err != nil || !slices.Equal(sent, want) {
			t.Errorf("lines were sent after %v, want %v; %v", sent, want, err)
		}
	})
}
