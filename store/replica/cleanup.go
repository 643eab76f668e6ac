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
	// cleanEvery is the longest time between two clean-ups.
	cleanEvery    = time.Hour
	uploadAge     = 7 * 24 * time.Hour
	deletesAtOnce = 16
)

// keepClean cleans up after each base, and hourly. It also looks hourly whether the bucket is locked.
func (u *upkeep) keepClean(ctx context.Context) {
	var retry backoff
	lookedForLock := time.Now()
	for {
		bases, err := u.cleanUp(ctx)
		u.report(ctx, &u.cleanUpFailure, err)
		if errors.Is(err, bucket.ErrLocked) {
			u.noteLock(ctx, err)
		} else if time.Since(lookedForLock) >= cleanEvery {
			lookedForLock = time.Now()
			u.lookForLock(ctx)
		}
		wait := cleanEvery
		if bases > 1 { // with a short Keep, the oldest one is soon no longer needed
			wait = min(wait, max(u.opts.Keep/4, heartbeat))
		}
		select {
		case <-time.After(cmp.Or(retry.after(err), wait)):
		case <-u.baseUploaded:
		case <-ctx.Done():
			return
		}
	}
}

// cleanUp deletes what no restore within Options.Keep needs, and returns how many bases are left. That is safe even if
// this server has been replaced. Bases go first, so that none is left without its log.
func (u *upkeep) cleanUp(ctx context.Context) (int, error) {
	all, err := u.bases(ctx)
	if err != nil {
		return 0, err
	}
	keep, err := u.newestAt(ctx, all, u.lastObject().time().Add(-u.opts.Keep))
	if err != nil {
		return 0, err
	}
	keep = max(keep, 0)
	oldest, err := u.read(ctx, all[keep].slot, anySize)
	for errors.Is(err, bucket.ErrMissing) && keep < len(all)-1 { // a replaced writer has uploaded it after its log was gone
		keep++
		oldest, err = u.read(ctx, all[keep].slot, anySize)
	}
	if err != nil {
		return 0, missingIsDamage(all[keep].slot, err)
	}
	u.update(func() { u.status.RestoreFrom = oldest.time() })
	for i := range keep {
		if err := u.delete(ctx, all[i].name()); err != nil {
			return 0, err
		}
	}
	if err := u.shorten(ctx, oldest.Slot); err != nil {
		return 0, err
	}
	return len(all) - keep, u.retry(ctx, func(ctx context.Context) error {
		return u.attempt(ctx, "delete", attemptTime, func(ctx context.Context) error {
			return u.bucket.AbortUploads(ctx, basePrefix, time.Now().Add(-uploadAge))
		})
	})
}

// shorten deletes the slots before one, except fences: a writer may wake up at any time, and must find its next slot taken.
func (u *upkeep) shorten(ctx context.Context, before uint64) error {
	for {
		page, err := u.list(ctx, logPrefix, u.cleanedTo, pageSize)
		if err != nil {
			return err
		}
		deleting, running := errgroup.WithContext(ctx)
		deleting.SetLimit(deletesAtOnce)
		n := 0
		for ; n < len(page) && page[n].Name < slotName(before); n++ {
			e := page[n]
			deleting.Go(func() error { return u.removeUnlessFence(running, e) })
		}
		if err := deleting.Wait(); err != nil || n == 0 {
			return err
		}
		if u.cleanedTo = page[n-1].Name; n < pageSize {
			return nil
		}
	}
}

func (u *upkeep) removeUnlessFence(ctx context.Context, e bucket.Entry) error {
	slot, ok := parseSlot(e.Name)
	if !ok {
		return nil
	}
	if e.Size <= mostBare { // a larger one has groups, so it is no fence
		switch o, err := u.read(ctx, slot, anySize); {
		case errors.Is(err, bucket.ErrMissing), errors.Is(err, ErrDamaged), err == nil && o.Kind == kindFence:
			return nil
		case err != nil:
			return err
		}
	}
	return u.delete(ctx, e.Name)
}
