package replica

import (
	"context"
	"errors"
	"io"

	"github.com/oncelog/oncelog/store/replica/bucket"
	"github.com/oncelog/oncelog/store/replica/internal/stall"
)

// wholeObject, given as the length of a download, means to read to the end of the object.
const wholeObject = -1

// A resumableDownload reads an object from the bucket. If the connection breaks or stalls, it sends a new
// request and resumes at the same byte.
type resumableDownload struct {
	client  *bucketClient
	ctx     context.Context // io.Reader.Read has no context parameter
	name    string
	offset  int64 // position in the object of the next byte to read
	size    int64 // total number of bytes to read, or wholeObject while that is unknown
	failure error // the error that ended the download, if retrying did not help

	// content is the response body of the current request, or nil if no request is open.
	content io.ReadCloser
	timer   *stall.Timer
	cancel  context.CancelFunc
}

// rangeGetter is implemented by buckets that can read a byte range of an object.
type rangeGetter interface {
	GetRange(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error)
}

var _ rangeGetter = (*bucket.S3)(nil)

// openDownload opens an object for reading at most its first length bytes. If the object does not exist,
// openDownload returns [bucket.ErrMissing]. A later Read can return that error too, when it has to resume.
func (c *bucketClient) openDownload(ctx context.Context, name string, length int64) (*resumableDownload, error) {
	d := &resumableDownload{client: c, ctx: ctx, name: name, size: length}
	return d, c.retry(ctx, d.startRequest)
}

// startRequest makes one attempt to request the bytes that have not been read yet.
func (d *resumableDownload) startRequest(ctx context.Context) error {
	limited, cancel := context.WithCancel(ctx)
	limited, d.timer = stall.Watch(limited, stallTimeout, cancel)
	defer d.timer.Stop() // time that the caller spends between reads must not count as a stalled download

	content, err := d.getRemainingBytes(limited)
	if err == nil {
		d.content, d.cancel = content, cancel
	} else {
		cancel()
	}
	return d.client.recordRequestOutcome(ctx, "get", err)
}

func (d *resumableDownload) getRemainingBytes(ctx context.Context) (io.ReadCloser, error) {
	if ranges, ok := d.client.bucket.(rangeGetter); ok && d.size != wholeObject {
		return ranges.GetRange(ctx, d.name, d.offset, d.size-d.offset)
	}

	content, size, err := d.client.bucket.Get(ctx, d.name)
	if err != nil {
		return nil, err
	}
	if d.size == wholeObject {
		d.size = size
	}

	if _, err := io.CopyN(io.Discard, content, d.offset); err != nil {
		return nil, errors.Join(err, content.Close())
	}
	return content, nil
}

// Read implements [io.Reader]. It retries failed requests, and the retry timeout starts anew with each call.
func (d *resumableDownload) Read(p []byte) (n int, err error) {
	if d.size != wholeObject { // the size is still unknown if the response had no Content-Length
		p = p[:min(int64(len(p)), d.size-d.offset)]
	}
	if d.offset == d.size {
		return 0, io.EOF
	}

	isAtEnd := false
	d.failure = d.client.retry(d.ctx, func(ctx context.Context) (err error) {
		n, isAtEnd, err = d.tryRead(ctx, p)
		return err
	})

	if isAtEnd {
		return n, io.EOF
	}
	return n, d.failure
}

// tryRead makes one attempt to read into p, and first starts a request if none is open. It fails only if it has read
// nothing, because a retry would overwrite p.
func (d *resumableDownload) tryRead(ctx context.Context, p []byte) (n int, isAtEnd bool, err error) {
	if d.content == nil {
		if err := d.startRequest(ctx); err != nil {
			return 0, false, err
		}
	}

	d.timer.Restart()
	n, err = d.content.Read(p)
	d.timer.Stop()
	d.offset += int64(n)

	isAtEnd = err == io.EOF //nolint:errorlint // a Reader returns the end itself, and a wrapped one is a broken connection
	if err == nil || isAtEnd {
		return n, isAtEnd, nil
	}

	// The response has broken off. The next attempt, or the next call of Read, requests the rest.
	d.close()
	err = d.client.recordRequestOutcome(ctx, "get", err)
	if n > 0 {
		return n, false, nil
	}
	return 0, false, err
}

func (d *resumableDownload) close() {
	if d.content != nil {
		d.content.Close() // an error from closing a response body cannot lose data
		d.cancel()
		d.content = nil
	}
}
