// Package boundedlog limits how long the client waits for the program's log.
//
// A log may store each line with a producer, and wait for the result while it holds its lock. If that producer logged
// directly, it would deadlock: either the log waits for the goroutine that is logging, or the call that logs was made
// by the log itself. Logging only in the background would lose the line if the program exits right afterwards.
//
// A log may take its lock in any method of its handler, so all of them are called in the goroutine that writes the line.
package boundedlog

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"
)

const (
	// maxLineWait is far longer than most logs need for a line, and short enough not to make a record time out.
	maxLineWait = 250 * time.Millisecond
	// maxFlushWait is enough for a remote log. It is used up only if the caller of Flush holds the log's lock.
	maxFlushWait = 10 * time.Second
)

// A Writer writes each line in a goroutine of its own. The zero value is ready to use, and safe for concurrent use.
type Writer struct {
	unwritten sync.Map // has a key for each line that is being written: a channel that is closed afterwards
}

// Logger returns a logger that writes to log, or to [slog.Default] if log is nil. If a line takes longer than
// maxLineWait, the call returns, and the line is written later.
func (w *Writer) Logger(log *slog.Logger) *slog.Logger {
	target := cmp.Or(log, slog.Default()).Handler()
	if target == slog.DiscardHandler {
		return slog.New(target) // so that a program without a log starts no goroutines for it
	}
	return slog.New(handler{w, func() slog.Handler { return target }})
}

// Flush waits for the lines that are still being written, so that a slow log gets them before the program exits.
func (w *Writer) Flush() {
	timeout := time.After(maxFlushWait)
	for key := range w.unwritten.Range {
		written, _ := key.(chan struct{})
		select {
		case <-written:
		case <-timeout:
			return
		}
	}
}

// run calls write in a new goroutine, and waits for it for at most maxLineWait.
func (w *Writer) run(write func()) {
	written := make(chan struct{})
	w.unwritten.Store(written, nil)
	go func() {
		defer close(written)
		defer w.unwritten.Delete(written)
		write()
	}()

	select {
	case <-written:
	case <-time.After(maxLineWait):
	}
}

// A handler passes lines to the program's handler, and calls that only through [Writer.run].
type handler struct {
	writer *Writer
	target func() slog.Handler // returns the program's handler, with the attributes and groups added so far
}

// Enabled accepts every level. Handle asks the program's handler instead.
func (handler) Enabled(context.Context, slog.Level) bool { return true }

func (h handler) Handle(ctx context.Context, line slog.Record) error {
	line = line.Clone()
	h.writer.run(func() {
		if target := h.target(); target.Enabled(ctx, line.Level) {
			_ = target.Handle(ctx, line) // slog.Logger would ignore the error too
		}
	})
	return nil
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	// A handler owns the slice that it gets, and may change it, so each line needs its own copy.
	return handler{h.writer, func() slog.Handler { return h.target().WithAttrs(slices.Clone(attrs)) }}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.writer, func() slog.Handler { return h.target().WithGroup(name) }}
}
