package replica

import (
	"cmp"
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

const (
	// cleanUpInterval is the longest time between two runs of the cleanup that deletes expired objects from the
	// bucket.
	cleanUpInterval      = time.Hour
	abandonedUploadAge   = 7 * 24 * time.Hour
	maxConcurrentDeletes = 16
)

// cleanUpLoop deletes expired objects from the bucket after each new base backup, and at least hourly. Once an
// hour it also checks whether a retention policy prevents deletes.
func (m *maintenanceRunner) cleanUpLoop(ctx context.Context) {
	var retry backoff
	lastLockCheck := time.Now()
	for {
		bases, err := m.deleteExpiredObjects(ctx)
		m.recordTaskResult(ctx, &m.cleanUpFailure, err)

		if errors.Is(err, bucket.ErrLocked) {
			m.recordRetentionLockStatus(ctx, err)
		} else if time.Since(lastLockCheck) >= cleanUpInterval {
			lastLockCheck = time.Now()
			m.probeRetentionLock(ctx)
		}

		wait := cleanUpInterval
		// With several base backups and a short retention period (Options.Keep), the oldest backup expires
		// soon, so run the cleanup again earlier.
		if bases > 1 {
			wait = min(wait, max(m.opts.Keep/4, heartbeatInterval))
		}
		select {
		case <-time.After(cmp.Or(retry.nextDelay(err), wait)):
		case <-m.baseUploaded:
		case <-ctx.Done():
			return
		}
	}
}

// deleteExpiredObjects deletes the base backups and log objects that are not needed to restore to any time
// within Options.Keep, and aborts abandoned uploads. It returns the number of remaining backups. It is safe to
// run even after this server has been fenced. Backups are deleted first, so that an interruption leaves no
// backup without its log.
func (m *maintenanceRunner) deleteExpiredObjects(ctx context.Context) (int, error) {
	all, err := m.listBaseBackups(ctx)
	if err != nil {
		return 0, err
	}
	keep, err := m.findNewestBackupAsOf(ctx, all, m.lastLogObject().time().Add(-m.opts.Keep))
	if err != nil {
		return 0, err
	}

	keep = max(keep, 0)
	oldest, err := m.readLogObject(ctx, all[keep].objectNumber, noSizeLimit)
	// Skip base backups that are unusable without their log object. A former primary can leave such a backup by
	// finishing a slow upload late, and so can a power cut of the object store.
	for isMissingOrDamaged(err) && keep < len(all)-1 {
		keep++
		oldest, err = m.readLogObject(ctx, all[keep].objectNumber, noSizeLimit)
	}
	if err != nil {
		return 0, treatMissingAsCorrupt(all[keep].objectNumber, err)
	}
	m.withLock(func() { m.status.RestoreFrom = oldest.time() })

	for i := range keep {
		if err := m.delete(ctx, all[i].objectName()); err != nil {
			return 0, err
		}
	}
	if err := m.deleteLogObjectsBefore(ctx, oldest.Slot); err != nil {
		return 0, err
	}

	return len(all) - keep, m.retry(ctx, func(ctx context.Context) error {
		return m.attemptRequest(ctx, "delete", stallTimeout, func(ctx context.Context) error {
			return m.bucket.AbortUploads(ctx, basePrefix, time.Now().Add(-abandonedUploadAge))
		})
	})
}

// deleteLogObjectsBefore deletes the replication log up to, but not including, the given object number. It
// keeps the fence objects that new primaries wrote at failovers. A paused former primary may resume at any
// time, and its next conditional write must still fail because the fence object has that name.
func (m *maintenanceRunner) deleteLogObjectsBefore(ctx context.Context, before uint64) error {
	for {
		page, err := m.list(ctx, logPrefix, m.cleanedTo, listPageSize)
		if err != nil {
			return err
		}

		deleting, running := errgroup.WithContext(ctx)
		deleting.SetLimit(maxConcurrentDeletes)
		n := 0
		for ; n < len(page) && page[n].Name < logObjectName(before); n++ {
			e := page[n]
			deleting.Go(func() error { return m.deleteUnlessFailoverMarker(running, e) })
		}
		if err := deleting.Wait(); err != nil || n == 0 {
			return err
		}

		m.cleanedTo = page[n-1].Name
		if n < listPageSize {
			return nil
		}
	}
}

func (m *maintenanceRunner) deleteUnlessFailoverMarker(ctx context.Context, e bucket.Entry) error {
	objectNumber, ok := parseLogObjectName(e.Name)
	if !ok {
		return nil
	}

	// Fence objects, which lock out a former primary after a failover, must be kept. They have no payload, so
	// only small objects need to be read and checked before deletion.
	if e.Size <= maxEmptyObjectBytes {
		switch o, err := m.readLogObject(ctx, objectNumber, noSizeLimit); {
		case isMissingOrDamaged(err), err == nil && o.Kind == kindFence:
			return nil
		case err != nil:
			return err
		}
	}
	return m.delete(ctx, e.Name)
}
