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
	minLogBytesPerBase = 64 << 20
	maxBaseAge         = 30 * 24 * time.Hour

	// After an erasure, a base is due when the newest is older than this and than Options.Keep. So erased records leave
	// the bucket within twice that time, and many erasures share a base.
	minBaseAgeAfterErasure = 30 * time.Second

	// A base is overdue if it has been due for overdueAfter, and for the time that its size takes at a modest rate.
	overdueAfter          = 20 * time.Second
	overdueBytesPerSecond = 4 << 20

	// listBasesInterval is how often the writer makes sure that the newest base and the slots after it are still there.
	listBasesInterval = time.Hour
)

// newestBackupInfo is the base from which a restore would begin. It is zero if there is none that can be used.
type newestBackupInfo struct {
	size int64
	// header and format are those of its slot.
	header logObjectHeader
	format uint16
}

func (b *newestBackupInfo) exists() bool { return b.header.Time != 0 }

// baseBackupLoop uploads a base whenever one is due.
func (m *maintenance) baseBackupLoop(ctx context.Context) {
	var listed time.Time
	var retry backoff
	for wait := time.Duration(0); sleep(ctx, wait) == nil; {
		var err error
		if time.Since(listed) >= listBasesInterval {
			if err = m.refreshNewestBackup(ctx); err == nil {
				listed = time.Now()
			}
		}
		if err == nil && m.isBaseBackupDue() {
			err = m.takeAndUploadBaseBackup(ctx)
		}
		if store.CodeOf(err) == store.CodeOverloaded {
			m.setBaseBackupStep("another backup is being taken")
			err = nil
		}
		m.recordTaskResult(ctx, &m.baseFailure, err)
		wait = max(retry.nextDelay(err), maintenanceInterval)
	}
}

func (m *maintenance) setBaseBackupStep(step string) { m.withLock(func() { m.baseStep = step }) }

func (m *maintenance) refreshNewestBackup(ctx context.Context) error {
	m.setBaseBackupStep("the bucket has not yet listed its bases")
	var newest newestBackupInfo
	all, err := m.listBaseBackups(ctx)
	if err == nil {
		b := all[len(all)-1]
		var o *logObject
		o, err = m.readLogObject(ctx, b.slot, noSizeLimit)
		if err = treatMissingAsCorrupt(b.slot, err); err == nil {
			err = m.checkLogHasNoGap(ctx, b.slot, m.lastLogObject().Slot)
		}
		if err == nil {
			newest = newestBackupInfo{b.size, o.logObjectHeader, o.format}
		}
	}
	if errors.Is(err, ErrDamaged) {
		m.log.ErrorContext(ctx, "the store cannot be restored from the bucket until this server has uploaded a new base", slog.Any("error", err))
	} else if err != nil {
		return err
	}
	m.withLock(func() { m.newest = &newest })
	return nil
}

func (m *maintenance) isBaseBackupDue() bool {
	var b *newestBackupInfo
	m.withLock(func() { b = m.newest })
	if b == nil || !b.exists() {
		return true
	}
	last := m.lastLogObject()
	age := last.time().Sub(b.header.time())
	return last.LogSize-b.header.LogSize >= cmp.Or(m.opts.logBytesPerBase, max(b.size, minLogBytesPerBase)) || age >= maxBaseAge ||
		age >= max(m.opts.Keep, minBaseAgeAfterErasure) && m.mayContainErasedRecords(b)
}

// mayContainErasedRecords reports whether a base may have records that have been erased.
func (m *maintenance) mayContainErasedRecords(b *newestBackupInfo) bool {
	const leakyFormat = 3 // the format of release 0.4, which could leave erased records in all later bases
	return !b.header.time().After(m.safeTimeAfterLastErasure()) || b.format == leakyFormat && !m.store.ErasedAt().IsZero()
}

// safeTimeAfterLastErasure returns a time after which slots are written later than the one with the last erasure. A base's own slot
// stays in the bucket, so it must not be that one, which may also have the records.
func (m *maintenance) safeTimeAfterLastErasure() time.Time {
	return m.store.ErasedAt().Add(m.opts.Every + time.Second)
}

// awaitLogObjectAfterErasure waits until a new base would count as free of the erased records, which takes at most a heartbeat.
// It does not rely on that, because the clock may have been set back.
func (m *maintenance) awaitLogObjectAfterErasure(ctx context.Context) {
	past := m.safeTimeAfterLastErasure()
	ctx, cancel := context.WithTimeout(ctx, 2*(m.opts.Every+heartbeatInterval))
	defer cancel()
	m.uploader.awaitCondition(ctx, func() bool { return m.uploader.last.time().After(past) }) //nolint:errcheck // then another base follows
}

// checkBackupOverdue is told whether a base is due, and fails if it has been for too long. The caller holds Server.mu.
func (m *maintenance) checkBackupOverdue(due bool) error {
	if !due {
		m.dueSince = time.Time{}
		return nil
	}
	m.dueSince = cmp.Or(m.dueSince, time.Now())
	size := int64(minLogBytesPerBase)
	if m.newest != nil {
		size = max(size, m.newest.size)
	}
	if waited := time.Since(m.dueSince); waited > overdueAfter+time.Duration(size/overdueBytesPerSecond)*time.Second {
		return fmt.Errorf("a base has been overdue since %s: %s", m.dueSince.UTC().Format(time.RFC3339), m.baseStep)
	}
	return nil
}

func (m *maintenance) takeAndUploadBaseBackup(ctx context.Context) error {
	m.setBaseBackupStep("the store is still being copied")
	m.awaitLogObjectAfterErasure(ctx)
	start := time.Now()
	b, err := m.store.Base(ctx)
	if err != nil {
		return fmt.Errorf("make a base: %w", err)
	}
	m.setBaseBackupStep("it is still being uploaded")
	if err := errors.Join(m.uploadBaseBackup(ctx, b.Place.Slot, b, m.progress), b.Close()); err != nil {
		return err
	}
	m.log.InfoContext(ctx, "a base has been uploaded",
		slog.Uint64("slot", b.Place.Slot), slog.Int64("bytes", b.Size), slog.Duration("duration", time.Since(start)))
	select {
	case m.baseUploaded <- struct{}{}:
	default:
	}
	if err := m.refreshNewestBackup(ctx); err != nil {
		return err
	}
	m.withLock(func() { m.dueSince = time.Time{} })
	return nil
}
