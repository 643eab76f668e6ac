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
	leastPart    = 8 << 20
	partsAtOnce  = 4
	partAttempts = 5
	// How long a request of an upload may make no progress. Each further attempt gets as much again. Completing an upload
	// can take minutes.
	partStall     = time.Minute
	completeStall = 5 * time.Minute
)

// partPause is the pause after the first failure of a request. Only tests change it.
var partPause = time.Second

// cut says how an object is cut into parts. An empty one has one empty part.
type cut struct {
	size, each int64
	count      int
}

// cutInto returns a cut with at most so many parts.
func cutInto(size, most int64) cut {
	each := max(leastPart, size/most+1)
	return cut{size, each, int(max(1, (size+each-1)/each))}
}

// send reads the parts, and calls put for several of them at once. It fails if the content ends early.
func (c cut) send(ctx context.Context, content io.Reader, put func(ctx context.Context, i int, part []byte) error) error {
	sending, running := errgroup.WithContext(ctx)
	sending.SetLimit(partsAtOnce)
	for i := 0; i < c.count && running.Err() == nil; i++ {
		part := make([]byte, min(c.each, c.size-int64(i)*c.each))
		if _, err := io.ReadFull(content, part); err != nil {
			return errors.Join(err, sending.Wait())
		}
		sending.Go(func() error { return put(running, i, part) })
	}
	return cmp.Or(sending.Wait(), ctx.Err())
}

// errUploadGone means that the object store has dropped an upload with all its parts. No retry brings it back.
var errUploadGone = errors.New("the upload is gone")

// uploadAttempts is how often an upload is begun.
const uploadAttempts = 3

// restartIfGone calls upload, and again after errUploadGone if the content can be rewound.
func restartIfGone(content io.Reader, size int64, upload func(io.Reader) error) error {
	for attempt := 1; ; attempt++ {
		limited := &io.LimitedReader{R: content, N: size}
		err := upload(limited)
		seeker, rewinds := content.(io.Seeker)
		if !errors.Is(err, errUploadGone) || !rewinds || attempt == uploadAttempts {
			return err
		}
		if _, failed := seeker.Seek(limited.N-size, io.SeekCurrent); failed != nil {
			return errors.Join(err, failed)
		}
	}
}

// persist repeats a request of an upload, so that one failure does not waste all the others.
func persist(ctx context.Context, limit time.Duration, request func(context.Context) error) error {
	for attempt := 1; ; attempt++ {
		step, cancel := stall.Limit(ctx, time.Duration(attempt)*limit)
		err := request(step)
		cancel()
		if err == nil || attempt == partAttempts || errors.Is(err, ErrRefused) || errors.Is(err, errUploadGone) {
			return err
		}
		select {
		case <-time.After(time.Duration(attempt) * partPause):
		case <-ctx.Done():
			return err
		}
	}
}

// has reports whether an object is known to exist with a size.
func has(ctx context.Context, b Bucket, object Entry) bool {
	found, err := b.List(ctx, object.Name, "", 1)
	return err == nil && len(found) == 1 && found[0] == object
}

// md5Of lets the object store refuse what was damaged on the way.
func md5Of(content []byte) []byte {
	sum := md5.Sum(content) //nolint:gosec // the object stores prescribe it
	return sum[:]
}
