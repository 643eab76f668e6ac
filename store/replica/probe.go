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
	// To test the bucket, the probe sends writersPerRace concurrent conditional writes to one object name, of
	// which only one may succeed. It repeats that race raceCount times, because an unsafe bucket can pass by
	// luck. MinIO with two storage pools does so about one time in three, as it checks the condition in only
	// one pool.
	writersPerRace     = 8
	raceCount          = 20
	maxConcurrentRaces = 2
	// raceStallTimeout is the timeout for each of the probe's competing writes. It is generous because the
	// object store queues writes to the same name, and earlier checks have just shown that the bucket is
	// reachable.
	raceStallTimeout = 30 * time.Second
	// slowProbeWarningDelay is how long the startup test of the bucket may run before a warning is logged to
	// explain the delay.
	slowProbeWarningDelay = 15 * time.Second
)

// A bucketProber tests whether a bucket provides conditional writes and read-after-write consistency.
type bucketProber struct {
	*bucketClient
	mu    sync.Mutex
	names []string // test objects that may have been created and must be deleted afterwards
}

// probeConditionalWrites tests the conditional writes and consistent reads that fencing depends on, because
// some object stores accept a write condition and then ignore it. If the bucket fails the test, err wraps
// [bucket.ErrUnsafe]. The test objects are deleted afterwards. If a retention policy prevents that,
// retentionLockErr wraps [bucket.ErrLocked].
func (c *bucketClient) probeConditionalWrites(ctx context.Context) (retentionLockErr, err error) {
	c.log.InfoContext(ctx, "testing the bucket's conditional writes")
	warning := time.AfterFunc(slowProbeWarningDelay, func() {
		c.log.WarnContext(ctx, "still testing the bucket; with some object stores this takes more than a minute")
	})
	defer warning.Stop()

	p := &bucketProber{bucketClient: c}
	err = p.run(ctx)

	cleaning := context.WithoutCancel(ctx)
	// After a failed probe, limit the time spent deleting test objects. The bucket may be unreachable, or the
	// user may have interrupted the command.
	if err != nil {
		var cancel context.CancelFunc
		cleaning, cancel = context.WithTimeout(cleaning, stallTimeout)
		defer cancel()
	}
	if refused := p.cleanUp(cleaning); errors.Is(refused, bucket.ErrLocked) {
		retentionLockErr = refused
	} else {
		err = cmp.Or(err, refused)
	}

	if errors.Is(err, bucket.ErrDenied) {
		err = fmt.Errorf("%w; the credentials must allow reading, writing, listing and deleting", err)
	}
	return retentionLockErr, err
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
			return p.retry(ctx, func(ctx context.Context) error {
				return p.checkConcurrentCreates(ctx, i < maxConcurrentRaces)
			})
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

// cleanUp deletes the probe's test objects. It returns an error only if the bucket refuses a delete. Transient
// failures are ignored, because a leftover test object is harmless.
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

// checkOverwriteIsRejected creates an object and verifies that a second conditional write to it fails. Each
// write is retried on its own. Some object stores allow only one write per second to a name, so restarting the
// whole check would get the second write throttled every time.
func (p *bucketProber) checkOverwriteIsRejected(ctx context.Context) error {
	name := p.newObjectName()
	err := p.retry(ctx, func(ctx context.Context) error {
		exists := p.createIfAbsent(ctx, stallTimeout, name, []byte("first"))
		if !errors.Is(exists, bucket.ErrExists) {
			return exists
		}

		// The object name is new, so ErrExists means either that an earlier attempt of this write succeeded, or
		// that the bucket refused the write with an ambiguous status. Reading the object tells which.
		_, err := p.get(ctx, name, maxEmptyObjectBytes)
		if errors.Is(err, bucket.ErrMissing) {
			return p.newSpuriousConflictError(ctx, exists)
		}
		return err
	})
	if err != nil {
		return err
	}

	err = p.retry(ctx, func(ctx context.Context) error {
		return p.createIfAbsent(ctx, stallTimeout, name, []byte("second"))
	})
	switch {
	case err == nil:
		return newUnsafeBucketError("it ignores the condition If-None-Match (at Google, ifGenerationMatch)")
	case !errors.Is(err, bucket.ErrExists):
		return err
	}
	return nil
}

// checkReadOfMissingObject verifies that reading a nonexistent object returns "not found", which is how servers
// detect the end of the log. S3 responds with 403 instead if the credentials lack the list permission.
func (p *bucketProber) checkReadOfMissingObject(ctx context.Context) error {
	switch _, err := p.get(ctx, probePrefix+rand.Text(), maxEmptyObjectBytes); {
	case errors.Is(err, bucket.ErrMissing):
		return nil
	case err == nil, errors.Is(err, errTooLarge):
		return newUnsafeBucketError("a read finds an object that was never written")
	case errors.Is(err, bucket.ErrDenied):
		return fmt.Errorf("a missing object must be answered with 404, "+
			"which at S3 may need s3:ListBucket without a condition on the prefix: %w", err)
	default:
		return err
	}
}

// checkConcurrentCreates sends concurrent conditional writes for one new object name, and verifies that only
// one succeeds. If readBack is true, it also verifies that a read and a listing immediately show the winning
// write.
func (p *bucketProber) checkConcurrentCreates(ctx context.Context, readBack bool) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}

	name := p.newObjectName()
	var results [writersPerRace]error
	var racing sync.WaitGroup
	for i := range byte(writersPerRace) {
		// The test writes ignore cancellation, because a canceled write could still reach the bucket after the
		// probe has deleted its test objects.
		racing.Go(func() {
			results[i] = p.createIfAbsent(context.WithoutCancel(ctx), raceStallTimeout, name, []byte{i})
		})
	}
	racing.Wait()

	winner := slices.Index(results[:], nil)
	switch {
	case winner < 0:
		// No write reported success, perhaps because the winner's response was lost. The caller retries the
		// race with a new object name.
		return retryableError{results[0]}
	case slices.Contains(results[winner+1:], nil):
		return newUnsafeBucketError("it ignores the condition If-None-Match when writes come at the same time, " +
			"as a MinIO with several pools does")
	case !readBack:
		return nil
	}

	content, err := p.get(ctx, name, noSizeLimit)
	if errors.Is(err, bucket.ErrMissing) || err == nil && !bytes.Equal(content, []byte{byte(winner)}) {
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
