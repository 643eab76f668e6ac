// Package boundedlog limits how long the client waits for the program's log.
//
// A log may store each line with a producer, and wait for the result while it holds its lock. If that producer logged
// directly, it would deadlock: either the log waits for the goroutine that is logging, or the call that logs was made
// by the log itself. Logging only in the background would lose the line if the program exits right afterwards.
package boundedlog

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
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
	allWritten atomic.Pointer[chan struct{}] // closed when the newest line and all earlier ones are written
}

// Logger returns a logger that writes to log, or to [slog.Default] if log is nil. If a line takes longer than
// maxLineWait, the call returns, and the line is written later.
func (w *Writer) Logger(log *slog.Logger) *slog.Logger {
	return slog.New(handler{cmp.Or(log, slog.Default()).Handler(), w})
}

// Flush waits for the lines that are still being written, so that a slow log gets them before the program exits.
func (w *Writer) Flush() {
	allWritten := w.allWritten.Load()
	if allWritten == nil {
		return
	}

	select {
	case <-*allWritten:
	case <-time.After(maxFlushWait):
	}
}

type handler struct {
	slog.Handler
	writer *Writer
}

func (h handler) Handle(ctx context.Context, line slog.Record) error {
	written, allWritten := make(chan error, 1), make(chan struct{})
	earlierWritten := h.writer.allWritten.Swap(&allWritten)
	go func() {
		defer close(allWritten)
		written <- h.Handler.Handle(ctx, line.Clone())
		if earlierWritten != nil {
			<-*earlierWritten
		}
	}()

	select {
	case err := <-written:
		return err
	case <-time.After(maxLineWait):
		return nil
	}
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(attrs), h.writer}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.writer}
}
