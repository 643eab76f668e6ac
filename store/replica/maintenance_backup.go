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
	// A new base backup is due when the log written since the last backup is as large as that backup, and at
	// least minLogBytesPerBase. This limits write amplification to about three. After maxBaseAge a backup is
	// due regardless, so that deleted records eventually leave the bucket.
	minLogBytesPerBase = 64 << 20
	maxBaseAge         = 30 * 24 * time.Hour

	// minBaseAgeAfterErasure keeps frequent erasures from causing constant backups. Erased records leave the
	// bucket only after a new base backup, which is taken once the previous one is older than both this and
	// Options.Keep. Their removal thus takes up to about twice that age.
	minBaseAgeAfterErasure = 30 * time.Second

	// A base backup is reported as overdue once it has been due for overdueAfter plus the time that its upload
	// would take at overdueBytesPerSecond.
	overdueAfter          = 20 * time.Second
	overdueBytesPerSecond = 4 << 20

	// listBasesInterval is how often the primary verifies that the newest base backup and all later log objects
	// still exist.
	listBasesInterval = time.Hour
)

// newestBackupInfo describes the base backup from which a restore would start. The zero value means that there
// is no usable backup.
type newestBackupInfo struct {
	size int64
	// header belongs to the log object at which replay starts after this backup is loaded. Its timestamp is
	// used as the backup's time.
	header logObjectHeader
	// format is the storage format version that was in use when the backup was taken.
	format uint16
}

func (b *newestBackupInfo) exists() bool { return b.header.Time != 0 }

// baseBackupLoop uploads a new base backup whenever one is due, until ctx ends.
func (m *maintenanceRunner) baseBackupLoop(ctx context.Context) {
	var listed time.Time
	var retry backoff
	for wait := time.Duration(0); sleep(ctx, wait) == nil; {
		var err error
		if time.Since(listed) >= listBasesInterval {
			if err = m.refreshNewestBackupInfo(ctx); err == nil {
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

func (m *maintenanceRunner) setBaseBackupStep(step string) { m.withLock(func() { m.baseStep = step }) }

// refreshNewestBackupInfo looks up the newest base backup in the bucket and stores it in m.newest. If the log after
// that backup has a gap, it records that there is no usable backup, which makes a new one due.
func (m *maintenanceRunner) refreshNewestBackupInfo(ctx context.Context) error {
	m.setBaseBackupStep("the bucket has not yet listed its bases")
	newest, err := m.readNewestBackupInfo(ctx)
	if errors.Is(err, ErrDamaged) {
		m.log.ErrorContext(ctx,
			"the store cannot be restored from the bucket until this server has uploaded a new base",
			slog.Any("error", err))
	} else if err != nil {
		return err
	}

	m.withLock(func() { m.newest = &newest })
	return nil
}

// readNewestBackupInfo describes the newest base backup in the bucket. It returns [ErrDamaged] if there is none, or if
// the log after it has a gap.
func (m *maintenanceRunner) readNewestBackupInfo(ctx context.Context) (newestBackupInfo, error) {
	all, err := m.listBaseBackups(ctx)
	if err != nil {
		return newestBackupInfo{}, err
	}

	b := all[len(all)-1]
	o, err := m.readLogObject(ctx, b.objectNumber, noSizeLimit)
	if err != nil {
		return newestBackupInfo{}, treatMissingAsCorrupt(b.objectNumber, err)
	}

	if err := m.checkLogHasNoGap(ctx, b.objectNumber, m.lastLogObject().Slot); err != nil {
		return newestBackupInfo{}, err
	}
	return newestBackupInfo{b.size, o.logObjectHeader, o.format}, nil
}

func (m *maintenanceRunner) isBaseBackupDue() bool {
	var b *newestBackupInfo
	var damage *damageError
	m.withLock(func() { b, damage = m.newest, m.damage })
	if b == nil || !b.exists() {
		return true
	}

	// A backup needs the log object in its own slot, so it must wait for one beyond the damage.
	last := m.lastLogObject()
	if damage != nil && b.header.Slot <= damage.slot && last.Slot > damage.slot {
		return true
	}

	age := last.time().Sub(b.header.time())
	logIsLarge := last.LogSize-b.header.LogSize >= cmp.Or(m.opts.logBytesPerBase, max(b.size, minLogBytesPerBase))
	if logIsLarge || age >= maxBaseAge {
		return true
	}
	return age >= max(m.opts.Keep, minBaseAgeAfterErasure) && m.mayContainErasedRecords(b)
}

// mayContainErasedRecords reports whether a base backup may still contain records that have since been erased
// from the store.
func (m *maintenanceRunner) mayContainErasedRecords(b *newestBackupInfo) bool {
	// Release 0.4, which wrote format 3, could leave erased records in base backups taken after the erasure.
	const leakyFormat = 3
	return !b.header.time().After(m.earliestBackupTimeAfterErasure()) ||
		b.format == leakyFormat && !m.store.ErasedAt().IsZero()
}

// earliestBackupTimeAfterErasure returns the time after which a new base backup no longer keeps erased records
// in the bucket.
//
// That is shortly after the last erasure. One log object may contain both the records and their erasure, and a
// backup taken immediately would still need that object.
func (m *maintenanceRunner) earliestBackupTimeAfterErasure() time.Time {
	return m.store.ErasedAt().Add(m.opts.Every + time.Second)
}

// delayBackupAfterErasure waits until the replication log has an object that is newer than the last erasure of
// records, which takes about one heartbeat. A backup taken sooner could depend on a log object that still
// contains the erased records. The wait has a timeout, because the clock may have been set back.
func (m *maintenanceRunner) delayBackupAfterErasure(ctx context.Context) {
	past := m.earliestBackupTimeAfterErasure()
	ctx, cancel := context.WithTimeout(ctx, 2*(m.opts.Every+heartbeatInterval))
	defer cancel()
	logIsPastErasure := func() bool { return m.uploader.last.time().After(past) }
	m.uploader.awaitCondition(ctx, logIsPastErasure) //nolint:errcheck // a timeout only costs an extra backup
}

// checkBackupOverdue tracks how long a base backup has been due, and returns an error if that is too long. The
// caller must hold Server.mu.
func (m *maintenanceRunner) checkBackupOverdue(due bool) error {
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

func (m *maintenanceRunner) takeAndUploadBaseBackup(ctx context.Context) error {
	m.setBaseBackupStep("the store is still being copied")
	m.delayBackupAfterErasure(ctx)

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

	if err := m.refreshNewestBackupInfo(ctx); err != nil {
		return err
	}
	m.withLock(func() { m.dueSince = time.Time{} })
	return nil
}
