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
	// cleanUpInterval is the longest time between two clean-ups.
	cleanUpInterval      = time.Hour
	abandonedUploadAge   = 7 * 24 * time.Hour
	maxConcurrentDeletes = 16
)

// cleanUpLoop cleans up after each base, and hourly. It also looks hourly whether the bucket is locked.
func (m *maintenance) cleanUpLoop(ctx context.Context) {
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
		if bases > 1 { // with a short Keep, the oldest one is soon no longer needed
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

// deleteExpiredObjects deletes what no restore within Options.Keep needs, and returns how many bases are left. That is safe even if
// this server has been replaced. Bases go first, so that none is left without its log.
func (m *maintenance) deleteExpiredObjects(ctx context.Context) (int, error) {
	all, err := m.listBaseBackups(ctx)
	if err != nil {
		return 0, err
	}
	keep, err := m.findNewestBackupAsOf(ctx, all, m.lastLogObject().time().Add(-m.opts.Keep))
	if err != nil {
		return 0, err
	}
	keep = max(keep, 0)
	oldest, err := m.readLogObject(ctx, all[keep].slot, noSizeLimit)
	for errors.Is(err, bucket.ErrMissing) && keep < len(all)-1 { // a replaced writer has uploaded it after its log was gone
		keep++
		oldest, err = m.readLogObject(ctx, all[keep].slot, noSizeLimit)
	}
	if err != nil {
		return 0, treatMissingAsCorrupt(all[keep].slot, err)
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

// deleteLogObjectsBefore deletes the slots before one, except fences: a writer may wake up at any time, and must find its next slot taken.
func (m *maintenance) deleteLogObjectsBefore(ctx context.Context, before uint64) error {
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
			deleting.Go(func() error { return m.deleteUnlessFenceObject(running, e) })
		}
		if err := deleting.Wait(); err != nil || n == 0 {
			return err
		}
		if m.cleanedTo = page[n-1].Name; n < listPageSize {
			return nil
		}
	}
}

func (m *maintenance) deleteUnlessFenceObject(ctx context.Context, e bucket.Entry) error {
	slot, ok := parseLogObjectName(e.Name)
	if !ok {
		return nil
	}
	if e.Size <= maxEmptyObjectBytes { // a larger one has groups, so it is no fence
		switch o, err := m.readLogObject(ctx, slot, noSizeLimit); {
		case errors.Is(err, bucket.ErrMissing), errors.Is(err, ErrDamaged), err == nil && o.Kind == kindFence:
			return nil
		case err != nil:
			return err
		}
	}
	return m.delete(ctx, e.Name)
}
