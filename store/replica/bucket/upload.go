package bucket

import (
	"cmp"
	"context"
	"crypto/md5" //nolint:gosec // the object stores prescribe it
	"errors"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store/replica/internal/stall"
)

const (
	minPartSize        = 8 << 20
	maxConcurrentParts = 4
	maxPartAttempts    = 5
	// How long a request of an upload may make no progress. Each further attempt gets as much again. Completing an upload
	// can take minutes.
	partStallTimeout     = time.Minute
	completeStallTimeout = 5 * time.Minute
)

// partRetryDelay is the pause after the first failure of a request. Only tests change it.
var partRetryDelay = time.Second

// multipartLayout says how an object is cut into parts. An empty one has one empty part.
type multipartLayout struct {
	size, partSize int64
	count          int
}

// splitIntoParts returns a cut with at most so many parts.
func splitIntoParts(size, maxCount int64) multipartLayout {
	partSize := max(minPartSize, size/maxCount+1)
	return multipartLayout{size, partSize, int(max(1, (size+partSize-1)/partSize))}
}

// sendParts reads the parts, and calls put for several of them at once. It fails if the content ends early.
func (l multipartLayout) sendParts(ctx context.Context, content io.Reader, put func(ctx context.Context, i int, part []byte) error) error {
	sending, running := errgroup.WithContext(ctx)
	sending.SetLimit(maxConcurrentParts)
	for i := 0; i < l.count && running.Err() == nil; i++ {
		part := make([]byte, min(l.partSize, l.size-int64(i)*l.partSize))
		if _, err := io.ReadFull(content, part); err != nil {
			return errors.Join(err, sending.Wait())
		}
		sending.Go(func() error { return put(running, i, part) })
	}
	return cmp.Or(sending.Wait(), ctx.Err())
}

// errUploadGone means that the object store has dropped an upload with all its parts. No retry brings it back.
var errUploadGone = errors.New("the upload is gone")

// maxUploadAttempts is how often an upload is begun.
const maxUploadAttempts = 3

// restartUploadIfDropped calls upload, and again after errUploadGone if the content can be rewound.
func restartUploadIfDropped(content io.Reader, size int64, upload func(io.Reader) error) error {
	for attempt := 1; ; attempt++ {
		limited := &io.LimitedReader{R: content, N: size}
		err := upload(limited)
		seeker, rewinds := content.(io.Seeker)
		if !errors.Is(err, errUploadGone) || !rewinds || attempt == maxUploadAttempts {
			return err
		}
		if _, failed := seeker.Seek(limited.N-size, io.SeekCurrent); failed != nil {
			return errors.Join(err, failed)
		}
	}
}

// retryUploadRequest repeats a request of an upload, so that one failure does not waste all the others.
func retryUploadRequest(ctx context.Context, limit time.Duration, request func(context.Context) error) error {
	for attempt := 1; ; attempt++ {
		step, cancel := stall.Limit(ctx, time.Duration(attempt)*limit)
		err := request(step)
		cancel()
		if err == nil || attempt == maxPartAttempts || errors.Is(err, ErrRefused) || errors.Is(err, errUploadGone) {
			return err
		}
		select {
		case <-time.After(time.Duration(attempt) * partRetryDelay):
		case <-ctx.Done():
			return err
		}
	}
}

// objectExists reports whether an object is known to exist with a size.
func objectExists(ctx context.Context, b Bucket, object Entry) bool {
	found, err := b.List(ctx, object.Name, "", 1)
	return err == nil && len(found) == 1 && found[0] == object
}

// md5Sum lets the object store refuse what was damaged on the way.
func md5Sum(content []byte) []byte {
	sum := md5.Sum(content) //nolint:gosec // the object stores prescribe it
	return sum[:]
}
