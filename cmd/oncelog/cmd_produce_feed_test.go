package main

import (
	"context"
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
		err := new(produceCmd).startInputReader(in, 1<<20).forwardRecordsToSink(t.Context(),
			&stdio{in: in, err: io.Discard}, recordSink{
				onRecord: func(*input.Record) error { return nil },
				onIdle: func() error {
					sent = append(sent, time.Since(start))
					time.Sleep(request)
					return nil
				},
			})

		if want := []time.Duration{0, 2 * request, 3*request + linger, 6*request + linger}; err != nil ||
			!slices.Equal(sent, want) {
			t.Errorf("lines were sent after %v, want %v; %v", sent, want, err)
		}
	})
}

// Ctrl-C also ends the source of a pipeline, possibly before this process has handled its own signal.
func TestInterruptJustAfterTheEndOfAPipeIsNoSuccess(t *testing.T) {
	for _, isInterrupted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			in, source := io.Pipe()
			go func() {
				_, _ = io.WriteString(source, "whole\ncut o")
				time.Sleep(time.Second)
				source.Close()
				if isInterrupted {
					time.AfterFunc(10*time.Millisecond, interrupt)
				}
			}()

			var lines []string
			sink := recordSink{onRecord: func(l *input.Record) error {
				lines = append(lines, string(l.Value))
				return nil
			}}
			err := new(produceCmd).startInputReader(in, 1<<20).forwardRecordsToSink(ctx, &stdio{in: in, err: io.Discard}, sink)

			want := []string{"whole", "cut o"}
			if isInterrupted {
				want = want[:1]
			}
			if (err != nil) != isInterrupted || !slices.Equal(lines, want) {
				t.Errorf("interrupted %v: got %q and the error %v, want %q", isInterrupted, lines, err, want)
			}
		})
	}
}
