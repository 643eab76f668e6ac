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

// A bucket with a retention policy or a legal hold is "locked": it accepts new objects but does not delete
// them. No record is lost that way, so a running server only reports the lock. Creating a new store in a locked
// bucket is refused, because erased records could not be removed from it.

// probeBucketForNewStore tests the bucket's conditional writes before a store is created in it, and rejects a
// bucket whose retention policy prevents deletes.
func (c *bucketClient) probeBucketForNewStore(ctx context.Context) error {
	locked, err := c.probeConditionalWrites(ctx)
	if err != nil {
		return err
	}

	switch locked = cmp.Or(locked, c.checkObjectLockConfig(ctx)); {
	case errors.Is(locked, bucket.ErrLocked):
		return fmt.Errorf("%w; erased records could not leave the bucket, so remove that protection, "+
			"or use another bucket", locked)
	case errors.Is(locked, bucket.ErrDenied):
		c.log.WarnContext(ctx, "without the permission s3:GetBucketObjectLockConfiguration, "+
			"it is unknown whether Object Lock would keep erased records in the bucket")
	case locked != nil:
		c.log.WarnContext(ctx, "it is unknown whether Object Lock would keep erased records in the bucket",
			slog.Any("error", locked))
	}
	return nil
}

// checkObjectLockConfig queries the bucket's Object Lock configuration, if the provider has one. On S3 a test
// delete does not reveal the lock, because the delete appears to succeed. The credentials may lack the
// permission for this query, so a failure is neither retried nor counted as an outage.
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

// probeRetentionLock detects a retention policy by writing a test object and deleting it. The regular cleanup
// is not enough for that, because it often has nothing to delete.
func (m *maintenanceRunner) probeRetentionLock(ctx context.Context) {
	name := probePrefix + rand.Text()
	if m.createIfAbsent(ctx, stallTimeout, name, []byte("lock")) == nil {
		m.recordRetentionLockStatus(ctx, cmp.Or(m.delete(ctx, name), m.checkObjectLockConfig(ctx)))
	}
}

// recordRetentionLockStatus updates the server's status with err, the result of checking the bucket for a
// retention lock, and logs a warning when a lock first appears. If the check failed for an unrelated reason,
// the status is unchanged.
func (s *Server) recordRetentionLockStatus(ctx context.Context, err error) {
	var cause, before string
	if errors.Is(err, bucket.ErrLocked) {
		cause = err.Error()
	} else if err != nil && !errors.Is(err, bucket.ErrDenied) {
		// The check for a retention lock failed, perhaps temporarily, so keep the previous status. ErrDenied is
		// not temporary: without permission to check, the server reports no lock.
		return
	}

	s.withLock(func() { before, s.status.Locked = s.status.Locked, cause })
	if before == "" && cause != "" {
		s.log.WarnContext(ctx, "erased records cannot leave the bucket", slog.Any("error", err))
	}
}
