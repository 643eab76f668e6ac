package replica

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

// Some object stores confirm a write before they have synced it. After a power cut of their machine, the newest
// objects are missing or hold zeros, and nothing after them can be restored.
//
// To the primary, such a power cut looks like an outage of the bucket, unless the primary was down too. So after each
// outage, and at startup, it audits the bucket: it downloads the objects that were written shortly before, and
// verifies their checksums. If one is damaged, it uploads a new base backup, from which restores then start.

const (
	// auditedPeriod is how much of the log before an outage is verified. Linux writes cached data to disk after about
	// 30 seconds, and later if the disk is busy.
	auditedPeriod = 2 * time.Minute
	// minAuditedOutage is how long requests must keep failing to count as an outage. No machine restarts faster, and
	// a single failed request is normal for a healthy bucket.
	minAuditedOutage = 500 * time.Millisecond
)

// A damageError reports a missing or corrupt object that a restore from the newest base backup needs.
type damageError struct {
	cause error
	slot  uint64 // a base backup at a later slot does not need the object
	base  string // the name of the damaged object, if it is a base backup
}

func (e *damageError) Error() string {
	return "the store cannot be restored from the bucket until this server has uploaded a new base: " + e.cause.Error()
}

// requestAudit asks for an audit of the log object in the given slot, of those shortly before it, and of all later
// ones. If a request is waiting already, this one is dropped, because that audit will reach the newest object too.
func (u *uploader) requestAudit(slot uint64) {
	select {
	case u.auditRequests <- slot:
	default:
	}
}

// auditLoop runs the requested audits until ctx ends. It repeats one that the bucket has kept from finishing.
func (m *maintenanceRunner) auditLoop(ctx context.Context) {
	for {
		var slot uint64
		select {
		case slot = <-m.uploader.auditRequests:
		case <-ctx.Done():
			return
		}

		var retry backoff
		for wait := time.Duration(0); sleep(ctx, wait) == nil; {
			err := m.auditAndMend(ctx, slot)
			m.recordTaskResult(ctx, &m.auditFailure, err)
			if err == nil {
				break
			}
			wait = retry.nextDelay(err)
		}
	}
}

func (m *maintenanceRunner) auditAndMend(ctx context.Context, slot uint64) error {
	err := m.audit(ctx, slot)
	if damage, isDamage := errors.AsType[*damageError](err); isDamage {
		return m.mend(ctx, damage)
	}

	if errors.Is(err, bucket.ErrUnsafe) || errors.Is(err, ErrDamaged) {
		m.uploader.stop(err)
	}
	if err != nil {
		return fmt.Errorf("verify the bucket's newest objects: %w", err)
	}
	return nil
}

// audit verifies what a restore needs of the objects that were written since shortly before the given slot. It returns
// a [damageError] if a new base backup would make the bucket whole.
func (m *maintenanceRunner) audit(ctx context.Context, slot uint64) error {
	// The first object identifies the store, so no base backup can replace it.
	_, err := m.readLogObject(ctx, 0, maxEmptyObjectBytes)
	if err = treatMissingAsCorrupt(0, err); errors.Is(err, ErrDamaged) {
		return fmt.Errorf("%w; keep this server's data directory, which has all records", err)
	} else if err != nil {
		return err
	}

	bases, err := m.listBaseBackups(ctx)
	if errors.Is(err, errNoBase) {
		return &damageError{cause: err, slot: m.lastLogObject().Slot}
	} else if err != nil {
		return err
	}

	base := &bases[len(bases)-1]
	oldest, err := m.auditLog(ctx, base, slot)
	if err != nil {
		return err
	}

	// Compare the bucket's own timestamps, because its clock may differ from this server's.
	listed, err := m.list(ctx, logObjectName(oldest), "", 1)
	if err != nil {
		return err
	}
	if isOlder := len(listed) > 0 && oldest > base.objectNumber && base.modified.Before(listed[0].Modified); isOlder {
		return nil
	}
	return m.auditBase(ctx, base)
}

// auditLog verifies the log backwards from its end, until it has covered auditedPeriod before the given slot, or has
// reached the base backup. It returns the last slot that it has verified.
func (m *maintenanceRunner) auditLog(ctx context.Context, base *baseBackup, slot uint64) (oldest uint64, err error) {
	last := m.lastLogObject()
	wantHash, nextTime := last.hash, last.time()
	var covered time.Duration
	for n := last.Slot; ; n-- {
		o, err := m.readLogObject(ctx, n, noSizeLimit)
		switch err = treatMissingAsCorrupt(n, err); {
		case errors.Is(err, ErrDamaged):
			return 0, &damageError{cause: err, slot: n}
		case err != nil:
			return 0, err
		case o.hash != wantHash:
			return n, m.unlessObsolete(ctx, n, newSplitBrainError(n))
		}

		// A pause in the log does not count, so that the audit reaches back beyond an outage that the previous
		// primary had no time to audit.
		if n < slot {
			covered += min(nextTime.Sub(o.time()), heartbeatInterval)
		}
		if n <= base.objectNumber || covered >= auditedPeriod {
			return n, nil
		}
		wantHash, nextTime = o.Previous, o.time()
	}
}

// auditBase downloads a base backup, and compares its checksum with the one in its name.
func (m *maintenanceRunner) auditBase(ctx context.Context, base *baseBackup) error {
	sum := sha256.New()
	d, err := m.openDownload(ctx, base.objectName(), wholeObject)
	if err == nil {
		defer d.close()
		_, err = io.Copy(sum, d)
	}
	if err != nil && !errors.Is(err, bucket.ErrMissing) {
		return err
	}

	if [sha256.Size]byte(sum.Sum(nil)) == base.sum {
		return nil
	}
	cause := fmt.Errorf("%s is missing, or its checksum is wrong", base.objectName())
	return &damageError{cause: cause, slot: base.objectNumber, base: base.objectName()}
}

// mend makes a base backup due, and waits until the bucket has one beyond the damage. Meanwhile, the server's status
// reports the damage.
func (m *maintenanceRunner) mend(ctx context.Context, damage *damageError) error {
	if err := m.refreshNewestBackupInfo(ctx); err != nil {
		return err
	}

	// If there is a new base backup already, cleanup may have deleted the object during the audit.
	if !m.hasBaseBeyond(damage.slot) {
		m.log.ErrorContext(ctx, "the bucket has lost or damaged an object", slog.Any("error", damage))
	}

	m.withLock(func() { m.damage = damage })
	for !m.hasBaseBeyond(damage.slot) {
		m.updateBackupStatus()
		if err := sleep(ctx, maintenanceInterval); err != nil {
			return err
		}
	}
	m.withLock(func() { m.damage = nil })

	// Point-in-time restores would otherwise choose the damaged backup, and fail.
	if damage.base == "" {
		return nil
	}
	return m.delete(ctx, damage.base)
}

func (m *maintenanceRunner) hasBaseBeyond(slot uint64) (has bool) {
	m.withLock(func() { has = m.newest != nil && m.newest.header.Slot > slot })
	return has
}
