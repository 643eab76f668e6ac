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

	// A base is overdue if it has been due for overdueAfter, and for the time that its size takes at a modest rate.
	overdueAfter          = 20 * time.Second
	overdueBytesPerSecond = 4 << 20

	// listBasesEvery is how often the writer makes sure that the newest base is still there.
	listBasesEvery = time.Hour
)

// newestBase is the base from which a restore would begin. It is zero if there is none that can be used.
type newestBase struct {
	size int64
	head head // of its slot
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
		last, due := u.lastObject(), false
		u.update(func() { due = u.baseIsDue(last) })
		if err == nil && due {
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
			newest = newestBase{b.size, o.head}
		}
	}
	if err != nil && !errors.Is(err, ErrDamaged) { // a new base mends that
		return err
	}
	u.update(func() { u.newest = &newest })
	return nil
}

// baseIsDue is called under Server.mu, with the last object of the log.
func (u *upkeep) baseIsDue(last *object) bool {
	b := u.newest
	if b == nil || !b.known() {
		return true
	}
	return last.LogSize-b.head.LogSize >= cmp.Or(u.opts.baseAfter, max(b.size, leastLog)) || last.time().Sub(b.head.time()) >= baseAge
}

// overdue fails if a base has been due for too long. It is called like baseIsDue.
func (u *upkeep) overdue(last *object) error {
	if !u.baseIsDue(last) {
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
	start := time.Now()
	u.setBaseStep("the store is still being copied")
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
