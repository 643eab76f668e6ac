package replica

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

// A retention policy or a hold locks a bucket: it takes objects, but does not let them go. That loses no record, so a
// server goes on, and only reports it. But erased records would stay, so no new store is made there.

// probeBucketForNewStore is probe for a bucket that is to get a store.
func (c *bucketClient) probeBucketForNewStore(ctx context.Context) error {
	locked, err := c.probeConditionalWrites(ctx)
	if err != nil {
		return err
	}
	switch locked = cmp.Or(locked, c.checkObjectLockConfig(ctx)); {
	case errors.Is(locked, bucket.ErrLocked):
		return fmt.Errorf("%w; erased records could not leave the bucket, so remove that protection, or use another bucket", locked)
	case errors.Is(locked, bucket.ErrDenied):
		c.log.WarnContext(ctx, "without the permission s3:GetBucketObjectLockConfiguration, it is unknown whether Object Lock would keep erased records in the bucket")
	case locked != nil:
		c.log.WarnContext(ctx, "it is unknown whether Object Lock would keep erased records in the bucket", slog.Any("error", locked))
	}
	return nil
}

// checkObjectLockConfig asks a bucket that hides its lock from a delete, as S3 does. Not all credentials may ask, so a failure is
// neither repeated nor counted as an outage.
func (c *bucketClient) checkObjectLockConfig(ctx context.Context) error {
	b, ok := c.bucket.(interface {
		CheckUnlocked(ctx context.Context) error
	})
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	return b.CheckUnlocked(ctx)
}

// probeRetentionLock writes an object and deletes it. A clean-up alone would not tell, because it often has nothing to delete.
func (m *maintenance) probeRetentionLock(ctx context.Context) {
	name := probePrefix + rand.Text()
	if m.createIfAbsent(ctx, stallTimeout, name, []byte("lock")) == nil {
		m.recordRetentionLockStatus(ctx, cmp.Or(m.delete(ctx, name), m.checkObjectLockConfig(ctx)))
	}
}

// recordRetentionLockStatus takes in the result of a look for a lock. A look that has failed for another reason changes nothing.
func (s *Server) recordRetentionLockStatus(ctx context.Context, err error) {
	var cause, before string
	if errors.Is(err, bucket.ErrLocked) {
		cause = err.Error()
	} else if err != nil && !errors.Is(err, bucket.ErrDenied) { // credentials that may not ask never learn more
		return
	}
	s.withLock(func() { before, s.status.Locked = s.status.Locked, cause })
	if before == "" && cause != "" {
		s.log.WarnContext(ctx, "erased records cannot leave the bucket", slog.Any("error", err))
	}
}
