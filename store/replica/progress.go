package replica

import (
	"context"
	"io"
	"log/slog"
	"time"
)

// Progress is a callback that receives the progress of a long-running step. For [StepUpload] and [StepLoad], done and
// total count bytes of the base backup. For [StepReplay], they count log objects. Calls are frequent but never
// concurrent. A successful step ends with done == total.
type Progress func(step string, done, total int64)

// These are the steps that a [Progress] callback receives. Their texts are meant to be shown.
const (
	StepUpload = "uploading the base"
	StepLoad   = "loading the base"
	StepReplay = "replaying the log"
)

const progressLogInterval = 10 * time.Second

// A progressReporter passes every progress update to a callback, and logs one every progressLogInterval.
type progressReporter struct {
	callback     Progress // receives every progress update; may be nil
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
		r.log.InfoContext(ctx, "still at work",
			slog.String("step", step), slog.Int64("done", done), slog.Int64("total", total))
	}
}

// wrapReader returns a reader that reports the number of bytes read as progress. If from is an [io.Seeker], so
// is the result, which lets a failed upload rewind and start over.
func (r *progressReporter) wrapReader(ctx context.Context, step string, from io.Reader, total int64) io.Reader {
	done := int64(0)
	r.report(ctx, step, 0, total)
	read := readerFunc(func(p []byte) (int, error) {
		n, err := from.Read(p)
		done += int64(n)
		if n > 0 {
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
