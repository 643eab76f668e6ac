package replica

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/store/replica/bucket"
	"github.com/oncelog/oncelog/store/replica/internal/stall"
)

// This file has the ways in which real object stores and links are slow, refuse, or break their promises.

// onRequests returns a network that sends the requests of one method, for names with a prefix, through other.
func onRequests(method, prefix string, other bucket.Network) bucket.Network {
	return func(ctx context.Context, r bucket.Request, do func() error) error {
		if r.Method == method && strings.HasPrefix(r.Name, prefix) {
			return other(ctx, r, do)
		}
		return do()
	}
}

func failing(err error) bucket.Network {
	return func(context.Context, bucket.Request, func() error) error { return err }
}

func delaying(d time.Duration) bucket.Network {
	return func(ctx context.Context, _ bucket.Request, do func() error) error {
		if err := sleep(ctx, d); err != nil {
			return err
		}
		return do()
	}
}

// firstRequestOnly sends the first request through first, and all later ones directly to the bucket.
func firstRequestOnly(first bucket.Network) bucket.Network {
	var used atomic.Bool
	return func(ctx context.Context, r bucket.Request, do func() error) error {
		if used.Swap(true) {
			return do()
		}
		return first(ctx, r, do)
	}
}

const forever = 1000 * time.Hour

// slowLink sends half a MiB a second, and reports that as the client for S3 does.
type slowLink struct{ bucket.Bucket }

func (l slowLink) Create(ctx context.Context, name string, content []byte) error {
	const step = 64 << 10
	for range len(content) / step {
		stall.Sent(ctx, step)
		if err := sleep(ctx, time.Second/8); err != nil {
			return err
		}
	}
	return l.Bucket.Create(ctx, name, content)
}

// brittleLink takes a second for each read of a base, and breaks after twelve. It can read ranges.
type brittleLink struct {
	bucket.Bucket
	bytes *atomic.Int64 // of bases
}

func (l brittleLink) Get(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	content, size, err := l.Bucket.Get(ctx, name)
	return l.throttle(name, content), size, err
}

func (l brittleLink) GetRange(ctx context.Context, name string, offset, _ int64) (io.ReadCloser, error) {
	content, _, err := l.Bucket.Get(ctx, name)
	if err == nil {
		_, err = io.CopyN(io.Discard, content, offset)
	}
	return l.throttle(name, content), err
}

func (l brittleLink) throttle(name string, content io.ReadCloser) io.ReadCloser {
	if !strings.HasPrefix(name, basePrefix) {
		return content
	}

	reads := 0
	return io.NopCloser(readerFunc(func(p []byte) (int, error) {
		if reads++; reads > 12 {
			return 0, io.ErrUnexpectedEOF
		}
		time.Sleep(time.Second)
		n, err := content.Read(p[:min(len(p), 1<<10)])
		l.bytes.Add(int64(n))
		return n, err
	}))
}
