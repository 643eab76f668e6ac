package bucket

import (
	"cmp"
	"context"
	"crypto/md5" //nolint:gosec // the object store APIs require MD5 checksums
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
	// These timeouts limit how long a request of a multipart upload may go without progress. The n-th attempt
	// gets n times as long. The request that completes an upload has a longer timeout, because it can take
	// minutes.
	partStallTimeout     = time.Minute
	completeStallTimeout = 5 * time.Minute
)

// partRetryDelay is the backoff after the first failure of an upload request, and grows linearly with further
// failures. Only tests change it.
var partRetryDelay = time.Second

// A multipartLayout describes how an object is split into parts for upload. An empty object has one empty part.
type multipartLayout struct {
	size, partSize int64
	count          int
}

// splitIntoParts chooses a part size of at least minPartSize that splits an object of size bytes into at most
// maxCount parts.
func splitIntoParts(size, maxCount int64) multipartLayout {
	partSize := max(minPartSize, size/maxCount+1)
	return multipartLayout{size, partSize, int(max(1, (size+partSize-1)/partSize))}
}

// sendParts reads content part by part, and calls put for up to maxConcurrentParts parts concurrently. It
// returns an error if content is shorter than expected.
func (l multipartLayout) sendParts(
	ctx context.Context, content io.Reader, put func(ctx context.Context, i int, part []byte) error,
) error {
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

// errUploadGone means that the object store has discarded a multipart upload with all its parts. Retrying the
// request cannot help, so the whole upload must start over.
var errUploadGone = errors.New("the upload is gone")

// maxUploadAttempts limits how many times a multipart upload is started from the beginning.
const maxUploadAttempts = 3

// restartUploadIfDropped calls upload. If the object store discards the upload (errUploadGone) and content is
// seekable, it rewinds content and starts over, for up to maxUploadAttempts in total.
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

// retryUploadRequest tries one request of a multipart upload up to maxPartAttempts times, so that a transient
// failure does not waste the parts already uploaded.
func retryUploadRequest(ctx context.Context, stallLimit time.Duration, request func(context.Context) error) error {
	for attempt := 1; ; attempt++ {
		step, cancel := stall.Limit(ctx, time.Duration(attempt)*stallLimit)
		err := request(step)
		cancel()
		isPermanent := errors.Is(err, ErrRefused) || errors.Is(err, errUploadGone)
		if err == nil || attempt == maxPartAttempts || isPermanent {
			return err
		}

		select {
		case <-time.After(time.Duration(attempt) * partRetryDelay):
		case <-ctx.Done():
			return err
		}
	}
}

// objectExists reports whether the bucket lists an object with the given name and size. It returns false if the
// listing fails.
func objectExists(ctx context.Context, b Bucket, object Entry) bool {
	found, err := b.List(ctx, object.Name, "", 1)
	return err == nil && len(found) == 1 && found[0].Name == object.Name && found[0].Size == object.Size
}

// md5Sum returns the MD5 of a request body, which lets the object store reject data that was corrupted in
// transit.
func md5Sum(content []byte) []byte {
	sum := md5.Sum(content) //nolint:gosec // the object store APIs require MD5 checksums
	return sum[:]
}
