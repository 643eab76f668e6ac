package replica

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

const (
	probePrefix = "probe/"
	// A MinIO with two pools checks the condition only in the pool that it picks for a write. It gets through one race of
	// eight writes about one time in three, so there are many.
	writersPerRace     = 8
	raceCount          = 20
	maxConcurrentRaces = 2
	// raceStallTimeout is long, because racers queue for their name, and the bucket has just shown that it can be reached.
	raceStallTimeout = 30 * time.Second
	// slowProbeWarningDelay is how long the test of a bucket may take before a warning explains the delay.
	slowProbeWarningDelay = 15 * time.Second
)

// bucketProber tests a bucket.
type bucketProber struct {
	*bucketClient
	mu    sync.Mutex
	names []string // that it may have written
}

// probeConditionalWrites tests what safety rests on, because some object stores accept a condition and ignore it. It fails with
// [bucket.ErrUnsafe]. It leaves nothing behind, unless the bucket is locked: then locked is a [bucket.ErrLocked].
func (c *bucketClient) probeConditionalWrites(ctx context.Context) (locked, err error) {
	c.log.InfoContext(ctx, "testing the bucket's conditional writes")
	warning := time.AfterFunc(slowProbeWarningDelay, func() {
		c.log.WarnContext(ctx, "still testing the bucket; with some object stores this takes more than a minute")
	})
	defer warning.Stop()
	p := &bucketProber{bucketClient: c}
	err = p.run(ctx)
	cleaning := context.WithoutCancel(ctx)
	if err != nil { // the bucket may be gone, or the user may have interrupted
		var cancel context.CancelFunc
		cleaning, cancel = context.WithTimeout(cleaning, stallTimeout)
		defer cancel()
	}
	if refused := p.cleanUp(cleaning); errors.Is(refused, bucket.ErrLocked) {
		locked = refused
	} else {
		err = cmp.Or(err, refused)
	}
	if errors.Is(err, bucket.ErrDenied) {
		err = fmt.Errorf("%w; the credentials must allow reading, writing, listing and deleting", err)
	}
	return locked, err
}

func (p *bucketProber) run(ctx context.Context) error {
	for _, test := range []func(context.Context) error{p.checkOverwriteIsRejected, p.checkReadOfMissingObject} {
		if err := test(ctx); err != nil {
			return err
		}
	}
	racing, ctx := errgroup.WithContext(ctx)
	racing.SetLimit(maxConcurrentRaces)
	for i := range raceCount {
		racing.Go(func() error {
			return p.retry(ctx, func(ctx context.Context) error { return p.checkConcurrentCreates(ctx, i < maxConcurrentRaces) })
		})
	}
	return racing.Wait()
}

func (p *bucketProber) newObjectName() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.names = append(p.names, probePrefix+rand.Text())
	return p.names[len(p.names)-1]
}

// cleanUp fails only if deleting is refused. An object that a busy bucket keeps does no harm.
func (p *bucketProber) cleanUp(ctx context.Context) error {
	deleting, ctx := errgroup.WithContext(ctx)
	deleting.SetLimit(maxConcurrentDeletes)
	for _, name := range p.names {
		deleting.Go(func() error { return p.delete(ctx, name) })
	}
	if err := deleting.Wait(); errors.Is(err, bucket.ErrRefused) {
		return err
	}
	return nil
}

func newUnsafeBucketError(what string) error {
	return fmt.Errorf("the bucket is unsafe and cannot be used: %s, so %w", what, bucket.ErrUnsafe)
}

// checkOverwriteIsRejected repeats each write under the same name, since a store may allow only one write a second to a name.
func (p *bucketProber) checkOverwriteIsRejected(ctx context.Context) error {
	name := p.newObjectName()
	err := p.retry(ctx, func(ctx context.Context) error {
		exists := p.createIfAbsent(ctx, stallTimeout, name, []byte("first"))
		if !errors.Is(exists, bucket.ErrExists) {
			return exists
		}
		// The name is new, so the request has been repeated, or else it has been refused.
		_, err := p.get(ctx, name, maxEmptyObjectBytes)
		if errors.Is(err, bucket.ErrMissing) {
			return p.newExistsButMissingError(ctx, exists)
		}
		return err
	})
	if err != nil {
		return err
	}
	switch err := p.retry(ctx, func(ctx context.Context) error { return p.createIfAbsent(ctx, stallTimeout, name, []byte("second")) }); {
	case err == nil:
		return newUnsafeBucketError("it ignores the condition If-None-Match (at Google, ifGenerationMatch)")
	case !errors.Is(err, bucket.ErrExists):
		return err
	}
	return nil
}

// checkReadOfMissingObject tests what every server does to find the end of the log. Without the right to list, S3 answers 403.
func (p *bucketProber) checkReadOfMissingObject(ctx context.Context) error {
	switch _, err := p.get(ctx, probePrefix+rand.Text(), maxEmptyObjectBytes); {
	case errors.Is(err, bucket.ErrMissing):
		return nil
	case err == nil, errors.Is(err, errTooLarge):
		return newUnsafeBucketError("a read finds an object that was never written")
	case errors.Is(err, bucket.ErrDenied):
		return fmt.Errorf("a missing object must be answered with 404, which at S3 may need s3:ListBucket without a condition on the prefix: %w", err)
	default:
		return err
	}
}

// checkConcurrentCreates writes a new name several times at once. If readBack is set, it also looks for the winner's object.
func (p *bucketProber) checkConcurrentCreates(ctx context.Context, readBack bool) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	name := p.newObjectName()
	var results [writersPerRace]error
	var racing sync.WaitGroup
	for i := range byte(writersPerRace) {
		// A write that is canceled could arrive after the clean-up.
		racing.Go(func() { results[i] = p.createIfAbsent(context.WithoutCancel(ctx), raceStallTimeout, name, []byte{i}) })
	}
	racing.Wait()
	winner := slices.Index(results[:], nil)
	switch {
	case winner < 0: // its answer was lost
		return retryableError{results[0]}
	case slices.Contains(results[winner+1:], nil):
		return newUnsafeBucketError("it ignores the condition If-None-Match when writes come at the same time, as a MinIO with several pools does")
	case !readBack:
		return nil
	}
	content, err := p.get(ctx, name, noSizeLimit)
	if errors.Is(err, bucket.ErrMissing) || err == nil && !bytes.Equal(content, []byte{byte(winner)}) { // below racers
		return newUnsafeBucketError("a read does not show what was just written")
	}
	if err != nil {
		return err
	}
	found, err := p.list(ctx, name, "", 1)
	if err == nil && len(found) == 0 {
		return newUnsafeBucketError("a list does not show what was just written")
	}
	return err
}
