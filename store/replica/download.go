package replica

import (
	"context"
	"errors"
	"io"

	"github.com/oncelog/oncelog/store/replica/bucket"
	"github.com/oncelog/oncelog/store/replica/internal/stall"
)

// wholeObject is the length of a download that ends with its object.
const wholeObject = -1

// resumableDownload reads an object. Where the connection breaks or stalls, it goes on from the same byte with a new request.
type resumableDownload struct {
	client  *bucketClient
	ctx     context.Context //nolint:containedctx // Read has none
	name    string
	offset  int64 // of the next byte
	size    int64 // of what is to be read
	failure error // that has ended the download

	// The current request. content is nil if there is none.
	content io.ReadCloser
	timer   *stall.Timer
	cancel  context.CancelFunc
}

// rangeGetter is a bucket that can read a part of an object.
type rangeGetter interface {
	GetRange(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error)
}

var _ rangeGetter = (*bucket.S3)(nil)

// openDownload opens an object, of which it reads at most the first length bytes. It fails with [bucket.ErrMissing], and so
// can reading.
func (c *bucketClient) openDownload(ctx context.Context, name string, length int64) (*resumableDownload, error) {
	d := &resumableDownload{client: c, ctx: ctx, name: name, size: length}
	return d, c.retry(ctx, d.startRequest)
}

// startRequest makes one attempt to get the rest.
func (d *resumableDownload) startRequest(ctx context.Context) error {
	limited, cancel := context.WithCancel(ctx)
	limited, d.timer = stall.Watch(limited, stallTimeout, cancel)
	defer d.timer.Stop() // the reader may take its time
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

// Read implements [io.Reader]. Each call has the whole patience of the policy.
func (d *resumableDownload) Read(p []byte) (n int, err error) {
	if d.size != wholeObject { // which it still is if the bucket has not told the size
		p = p[:min(int64(len(p)), d.size-d.offset)]
	}
	if d.offset == d.size {
		return 0, io.EOF
	}
	ended := false
	d.failure = d.client.retry(d.ctx, func(ctx context.Context) error {
		if d.content == nil {
			if err := d.startRequest(ctx); err != nil {
				return err
			}
		}
		d.timer.Restart()
		n, err = d.content.Read(p)
		d.timer.Stop()
		d.offset += int64(n)
		if ended = err == io.EOF; err == nil || ended {
			return nil
		}
		d.close()
		if broken := d.client.recordRequestOutcome(ctx, "get", err); n == 0 {
			return broken
		}
		return nil
	})
	if ended {
		return n, io.EOF
	}
	return n, d.failure
}

func (d *resumableDownload) close() {
	if d.content != nil {
		d.content.Close() // it was only read
		d.cancel()
		d.content = nil
	}
}
