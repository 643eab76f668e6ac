// Package logtest lets tests check what a client logs.
package logtest

import (
	"log"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// A Log collects lines in the format of [slog.TextHandler].
type Log struct {
	// Delay is how long each line takes. In virtual time, lines must not overlap, because the clock would stop while the
	// second one waits for the handler's mutex.
	Delay time.Duration

	tb    testing.TB
	mu    sync.Mutex
	lines []string
}

// Capture replaces the default logger until the test ends. The test must not run in parallel with others.
func Capture(tb testing.TB) *Log {
	tb.Helper()
	l := &Log{tb: tb}
	logger, writer, flags := slog.Default(), log.Writer(), log.Flags()
	tb.Cleanup(func() {
		slog.SetDefault(logger)
		// SetDefault has also redirected package log, and does not undo that.
		log.SetOutput(writer)
		log.SetFlags(flags)
	})

	slog.SetDefault(slog.New(slog.NewTextHandler(l, nil)))
	return l
}

// Write adds one line.
func (l *Log) Write(line []byte) (int, error) {
	time.Sleep(l.Delay)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

// Contains reports whether a collected line contains the text. Unlike Want, it also works without [Capture].
func (l *Log) Contains(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.lines, func(line string) bool { return strings.Contains(line, text) })
}

// Want checks that one line was logged for each text since the last call, in order, and that it contains the text.
func (l *Log) Want(texts ...string) {
	l.tb.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()

	ok := len(l.lines) == len(texts)
	for i := 0; ok && i < len(texts); i++ {
		ok = strings.Contains(l.lines[i], texts[i])
	}
	if !ok {
		l.tb.Errorf("got the log %q, want lines with %q", l.lines, texts)
	}
	l.lines = nil
}
