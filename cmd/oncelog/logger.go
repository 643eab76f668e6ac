package main

import (
	"bytes"
	"io"
	"log/slog"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"
)

// newLogger logs to standard error, as text on a terminal and otherwise as JSON. Logging never
// blocks, and goes on if the program that reads the log ends; flush waits for up to a second.
func newLogger(std *stdio, level slog.Level, format string) (log *slog.Logger, flush func()) {
	signal.Ignore(syscall.SIGPIPE)
	o := &slog.HandlerOptions{Level: level, ReplaceAttr: formatDurationAttr}
	to := func(w io.Writer) *slog.Logger {
		if format == "text" || format == "auto" && isTerminal(std.err) {
			return slog.New(slog.NewTextHandler(w, o))
		}
		return slog.New(slog.NewJSONHandler(w, o))
	}
	w := &asyncLogWriter{lines: make(chan []byte, 1024), flushed: make(chan struct{})}
	go w.run(std.err, to(std.err))
	return to(w), w.flush
}

// asyncLogWriter writes lines in a goroutine. If nobody reads the log, it drops and counts lines, so
// that no request has to wait.
type asyncLogWriter struct {
	lines   chan []byte // nil ends the log
	dropped atomic.Int64
	flushed chan struct{}
}

func (w *asyncLogWriter) Write(line []byte) (int, error) {
	select {
	case w.lines <- bytes.Clone(line):
	default:
		w.dropped.Add(1)
	}
	return len(line), nil
}

func (w *asyncLogWriter) run(out io.Writer, log *slog.Logger) {
	defer close(w.flushed)
	for line := range w.lines {
		if line == nil {
			return
		}
		out.Write(line) //nolint:errcheck // there is no better place to say so
		if n := w.dropped.Swap(0); n > 0 {
			log.Warn("log lines were lost because nobody read them", slog.Int64("lines", n))
		}
	}
}

// flush waits until all lines have been written, but at most a second.
func (w *asyncLogWriter) flush() {
	late := time.After(time.Second)
	select {
	case w.lines <- nil:
	case <-late:
		return
	}
	select {
	case <-w.flushed:
	case <-late:
	}
}

// formatDurationAttr writes durations like 1.5s, not as a number of nanoseconds.
func formatDurationAttr(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		return slog.String(a.Key, a.Value.Duration().String())
	}
	return a
}
