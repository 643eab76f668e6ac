package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/oncelog/oncelog/store"
)

const (
	// A base is due when the log since the last one is as large as that base, and at least leastLog. So each byte goes up
	// about three times at most. After baseAge one is due anyway, so that deleted records leave the bucket.
	leastLog = 64 << 20
	baseAge  = 30 * 24 * time.Hour

	// After an erasure, a base is due when the newest is older than this and than Options.Keep. So erased records leave
	// the bucket within twice that time, and many erasures share a base.
	erasureBaseAge = 30 * time.Second

	// A base is overdue if it has been due for overdueAfter, and for the time that its size takes at a modest rate.
	overdueAfter          = 20 * time.Second
	overdueBytesPerSecond = 4 << 20

	// listBasesEvery is how often the writer makes sure that the newest base and the slots after it are still there.
	listBasesEvery = time.Hour
)

// newestBase is the base from which a restore would begin. It is zero if there is none that can be used.
type newestBase struct {
	size int64
	// head and format are those of its slot.
	head   head
	format uint16
}

func (b *newestBase) known() bool { return b.head.Time != 0 }

// keepBases uploads a base whenever one is due.
func (u *upkeep) keepBases(ctx context.Context) {
	var listed time.Time
	var retry backoff
	for wait := time.Duration(0); sleep(ctx, wait) == nil; {
		var err error
		if time.Since(listed) >= listBasesEvery {
			if err = u.findNewestBase(ctx); err == nil {
				listed = time.Now()
			}
		}
		if err == nil && u.baseIsDue() {
			err = u.uploadBase(ctx)
		}
		if store.CodeOf(err) == store.CodeOverloaded {
			u.setBaseStep("another backup is being taken")
			err = nil
		}
		u.report(ctx, &u.baseFailure, err)
		wait = max(retry.after(err), lookEvery)
	}
}

func (u *upkeep) setBaseStep(step string) { u.update(func() { u.baseStep = step }) }

func (u *upkeep) findNewestBase(ctx context.Context) error {
	u.setBaseStep("the bucket has not yet listed its bases")
	var newest newestBase
	all, err := u.bases(ctx)
	if err == nil {
		b := all[len(all)-1]
		var o *object
		o, err = u.read(ctx, b.slot, anySize)
		if err = missingIsDamage(b.slot, err); err == nil {
			err = u.checkNoGap(ctx, b.slot, u.lastObject().Slot)
		}
		if err == nil {
			newest = newestBase{b.size, o.head, o.format}
		}
	}
	if errors.Is(err, ErrDamaged) {
		u.log.ErrorContext(ctx, "the store cannot be restored from the bucket until this server has uploaded a new base", slog.Any("error", err))
	} else if err != nil {
		return err
	}
	u.update(func() { u.newest = &newest })
	return nil
}

func (u *upkeep) baseIsDue() bool {
	var b *newestBase
	u.update(func() { b = u.newest })
	if b == nil || !b.known() {
		return true
	}
	last := u.lastObject()
	age := last.time().Sub(b.head.time())
	return last.LogSize-b.head.LogSize >= cmp.Or(u.opts.baseAfter, max(b.size, leastLog)) || age >= baseAge ||
		age >= max(u.opts.Keep, erasureBaseAge) && u.mayHaveErased(b)
}

// mayHaveErased reports whether a base may have records that have been erased.
func (u *upkeep) mayHaveErased(b *newestBase) bool {
	const leaky = 3 // the format of release 0.4, which could leave erased records in all later bases
	return !b.head.time().After(u.pastErasure()) || b.format == leaky && !u.store.ErasedAt().IsZero()
}

// pastErasure returns a time after which slots are written later than the one with the last erasure. A base's own slot
// stays in the bucket, so it must not be that one, which may also have the records.
func (u *upkeep) pastErasure() time.Time {
	return u.store.ErasedAt().Add(u.opts.Every + time.Second)
}

// awaitSlotPastErasure waits until a new base would count as free of the erased records, which takes at most a heartbeat.
// It does not rely on that, because the clock may have been set back.
func (u *upkeep) awaitSlotPastErasure(ctx context.Context) {
	past := u.pastErasure()
	ctx, cancel := context.WithTimeout(ctx, 2*(u.opts.Every+heartbeat))
	defer cancel()
	u.rounds.await(ctx, func() bool { return u.rounds.last.time().After(past) }) //nolint:errcheck // then another base follows
}

// overdue is told whether a base is due, and fails if it has been for too long. The caller holds Server.mu.
func (u *upkeep) overdue(due bool) error {
	if !due {
		u.dueSince = time.Time{}
		return nil
	}
	u.dueSince = cmp.Or(u.dueSince, time.Now())
	size := int64(leastLog)
	if u.newest != nil {
		size = max(size, u.newest.size)
	}
	if waited := time.Since(u.dueSince); waited > overdueAfter+time.Duration(size/overdueBytesPerSecond)*time.Second {
		return fmt.Errorf("a base has been overdue since %s: %s", u.dueSince.UTC().Format(time.RFC3339), u.baseStep)
	}
	return nil
}

func (u *upkeep) uploadBase(ctx context.Context) error {
	u.setBaseStep("the store is still being copied")
	u.awaitSlotPastErasure(ctx)
	start := time.Now()
	b, err := u.store.Base(ctx)
	if err != nil {
		return fmt.Errorf("make a base: %w", err)
	}
	u.setBaseStep("it is still being uploaded")
	if err := errors.Join(u.upload(ctx, b.Place.Slot, b, u.meter), b.Close()); err != nil {
		return err
	}
	u.log.InfoContext(ctx, "a base has been uploaded",
		slog.Uint64("slot", b.Place.Slot), slog.Int64("bytes", b.Size), slog.Duration("duration", time.Since(start)))
	select {
	case u.baseUploaded <- struct{}{}:
	default:
	}
	if err := u.findNewestBase(ctx); err != nil {
		return err
	}
	u.update(func() { u.dueSince = time.Time{} })
	return nil
}
