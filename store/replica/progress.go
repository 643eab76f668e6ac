package replica

import (
	"context"
	"io"
	"log/slog"
	"time"
)

// Progress is told how far a long step has come: "uploading the base" or "loading the base" in bytes, or "replaying the
// log" in slots. Calls come often, and one at a time. A step that succeeds ends with done == total.
type Progress func(step string, done, total int64)

const (
	stepUpload = "uploading the base"
	stepLoad   = "loading the base"
	stepReplay = "replaying the log"

	progressLogInterval = 10 * time.Second
)

// progressReporter reports progress to a function, and now and then to the log.
type progressReporter struct {
	callback     Progress // may be nil
	log          *slog.Logger
	lastLoggedAt time.Time
}

func (r *progressReporter) report(ctx context.Context, step string, done, total int64) {
	if r.callback != nil {
		r.callback(step, done, total)
	}
	switch {
	case done == 0:
		r.lastLoggedAt = time.Now()
	case time.Since(r.lastLoggedAt) >= progressLogInterval:
		r.lastLoggedAt = time.Now()
		r.log.InfoContext(ctx, "still at work", slog.String("step", step), slog.Int64("done", done), slog.Int64("total", total))
	}
}

// wrapReader reports what is read from another. It can seek if that one can, so that an upload can begin anew.
func (r *progressReporter) wrapReader(ctx context.Context, step string, from io.Reader, total int64) io.Reader {
	done := int64(0)
	r.report(ctx, step, 0, total)
	read := readerFunc(func(p []byte) (int, error) {
		n, err := from.Read(p)
		if done += int64(n); n > 0 {
			r.report(ctx, step, done, total)
		}
		return n, err
	})
	seeker, ok := from.(io.Seeker)
	if !ok {
		return read
	}
	return struct {
		io.Reader
		io.Seeker
	}{read, seekerFunc(func(offset int64, whence int) (_ int64, err error) {
		done, err = seeker.Seek(offset, whence)
		return done, err
	})}
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

type seekerFunc func(offset int64, whence int) (int64, error)

func (f seekerFunc) Seek(offset int64, whence int) (int64, error) { return f(offset, whence) }
