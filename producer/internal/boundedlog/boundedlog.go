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
	"time"
)

// maxWait is far longer than a log needs for a line, and short enough not to make a record time out.
const maxWait = 250 * time.Millisecond

// New returns a logger that writes to log, or to [slog.Default] if log is nil. If a line takes longer than maxWait, the
// call returns, and the line is written later.
func New(log *slog.Logger) *slog.Logger {
	return slog.New(handler{cmp.Or(log, slog.Default()).Handler()})
}

type handler struct{ slog.Handler }

func (h handler) Handle(ctx context.Context, line slog.Record) error {
	written := make(chan error, 1)
	go func() { written <- h.Handler.Handle(ctx, line.Clone()) }()

	select {
	case err := <-written:
		return err
	case <-time.After(maxWait):
		return nil
	}
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(attrs)}
}

func (h handler) WithGroup(name string) slog.Handler { return handler{h.Handler.WithGroup(name)} }
