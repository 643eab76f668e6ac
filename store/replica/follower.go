package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

// A follower that is behind fetches up to mostAhead slots at once, with mostAheadBytes together.
const (
	maxPrefetchObjects = 32
	maxPrefetchBytes   = 64 << 20
)

// follower brings a directory up to date with the log, for a server and for a restore.
type follower struct {
	*bucketClient
	dir      string
	engine   bolt.Options
	tokens   tokenFile
	progress *progressReporter
	until    time.Time // later objects are left out; zero: none are

	storeID    string           // the log's id
	local      *bolt.Follower   // nil while the directory is closed
	last       *logObject       // that the directory has
	loadedBase bool             // whether a base has been loaded
	onApplied  func(*logObject) // may be nil
}

// errRestorePointReached means that the next object is from after the time to restore.
var errRestorePointReached = errors.New("the time has been reached")

var errBrokenChain = errors.New("this object does not follow from the one before it")

// loadStoreID finds out which store the bucket has. It fails with [ErrNoStore].
func (f *follower) loadStoreID(ctx context.Context) error {
	o, err := f.readLogObject(ctx, 0, noSizeLimit)
	if errors.Is(err, bucket.ErrNoBucket) {
		return fmt.Errorf("%w: %w", ErrNoStore, err)
	}
	if err != nil && !errors.Is(err, bucket.ErrMissing) {
		return err
	}
	_, errBases := f.listBaseBackups(ctx)
	switch none := errors.Is(errBases, errNoBase); {
	case errBases != nil && !none:
		return errBases
	case o == nil && none:
		return fmt.Errorf("%w; check the prefix, or create a store with oncelog bucket init", ErrNoStore)
	case o == nil: // or init has run just now
		if o, err = f.readLogObject(ctx, 0, noSizeLimit); err != nil {
			return treatMissingAsCorrupt(0, err)
		}
	case none:
		if later, err := f.list(ctx, logPrefix, logObjectName(0), 1); err != nil || len(later) > 0 {
			return errors.Join(err, errBases)
		}
		return fmt.Errorf("%w yet: oncelog bucket init has not finished; if it has failed, empty the prefix and run it again", ErrNoStore)
	}
	f.storeID = o.storeID
	return nil
}

func treatMissingAsCorrupt(slot uint64, err error) error {
	if errors.Is(err, bucket.ErrMissing) {
		return newCorruptObjectError(slot, errors.New("it is missing"))
	}
	return err
}

// readBucketAttachment describes the directory, or returns nil if it is empty. It fails if it has another store.
func (f *follower) readBucketAttachment() (*bolt.Attachment, error) {
	at, err := bolt.Attached(f.dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, nil //nolint:nilnil // an empty directory is no error
	case err == nil && at.Store != f.storeID:
		return nil, fmt.Errorf("data directory %s: %w, but to another bucket or prefix; check --bucket, or use an empty directory", f.dir, bolt.ErrNotAttached)
	}
	return &at, err
}

// openDataDir opens the directory, or loads a base if the directory is empty. Opening deletes the journal. So open first checks
// that the bucket has the very slot at which the main file ends, and then that it has what the journal adds. If a check
// fails, only a newer base may replace the directory.
func (f *follower) openDataDir(ctx context.Context, at *bolt.Attachment) error {
	if at == nil {
		return f.loadNewestBaseBackup(ctx)
	}
	o, err := f.readLogObject(ctx, at.Place.Slot, noSizeLimit)
	if err == nil && o.logPosition() != at.Place {
		err = newCorruptObjectError(o.Slot, fmt.Errorf("this object differs from the one that the data directory %s has applied", f.dir))
	}
	if err != nil {
		return f.recoverFromLaterBackup(ctx, at.Place.Slot+1, treatMissingAsCorrupt(at.Place.Slot, err))
	}
	f.last = o
	if err := f.ensureJournalReplicated(ctx, at); err != nil || f.loadedBase {
		return err
	}
	return f.openStoreAndApply(o)
}

// openStoreAndApply opens the directory, which may have only a part of its last object.
func (f *follower) openStoreAndApply(o *logObject) (err error) {
	if f.local, err = bolt.OpenFollower(f.dir, f.engine); err != nil {
		return err
	}
	return f.apply(o)
}

func (f *follower) close() error {
	if f.local == nil {
		return nil
	}
	defer func() { f.local = nil }()
	return f.local.Close()
}

// chooseBaseBackup returns the newest base that is not too new.
func (f *follower) chooseBaseBackup(ctx context.Context) (baseBackup, error) {
	all, err := f.listBaseBackups(ctx)
	i := len(all) - 1
	if err == nil && !f.until.IsZero() {
		i, err = f.findNewestBackupAsOf(ctx, all, f.until)
	}
	if err != nil {
		return baseBackup{}, err
	}
	if i >= 0 {
		return all[i], nil
	}
	oldest, err := f.readLogObject(ctx, all[0].slot, noSizeLimit)
	if err != nil {
		return baseBackup{}, errors.Join(ErrTooEarly, err)
	}
	// Rounded up, so that the time in the message works.
	return baseBackup{}, fmt.Errorf("%w, which is from %s", ErrTooEarly, oldest.time().Truncate(time.Millisecond).Add(time.Millisecond).Format(time.RFC3339Nano))
}

// loadNewestBaseBackup replaces the directory with a base. If that is cleaned up meanwhile, there is a newer one.
func (f *follower) loadNewestBaseBackup(ctx context.Context) error {
	f.close() //nolint:errcheck // its contents are being replaced
	for tried := ""; ; {
		b, err := f.chooseBaseBackup(ctx)
		if err != nil {
			return err
		}
		err = f.loadBaseBackup(ctx, &b)
		if !errors.Is(err, bucket.ErrMissing) || b.objectName() == tried {
			return treatMissingAsCorrupt(b.slot, err)
		}
		tried = b.objectName()
	}
}

func (f *follower) loadBaseBackup(ctx context.Context, b *baseBackup) error {
	o, err := f.readLogObject(ctx, b.slot, noSizeLimit)
	if err != nil {
		return err
	}
	f.log.InfoContext(ctx, "loading a base from the bucket", slog.Uint64("slot", b.slot), slog.Int64("bytes", b.size))
	options := bolt.LoadOptions{Store: f.storeID, Place: o.logPosition(), SHA256: b.sum, SaveTokens: f.tokens.write}
	d, err := f.openDownload(ctx, b.objectName(), wholeObject)
	if err == nil {
		err = bolt.Load(ctx, f.dir, f.progress.wrapReader(ctx, stepLoad, d, b.size), options)
		err = cmp.Or(d.failure, err) // which is no damage
		d.close()
	}
	if err != nil {
		return fmt.Errorf("load %s: %w", b.objectName(), err)
	}
	f.loadedBase = true
	return f.openStoreAndApply(o)
}

// recoverFromLaterBackup goes on from a base at or after a slot, if a failure is damage and there is one. Otherwise it returns the failure.
func (f *follower) recoverFromLaterBackup(ctx context.Context, slot uint64, failure error) error {
	if !errors.Is(failure, ErrDamaged) {
		return failure
	}
	switch b, err := f.chooseBaseBackup(ctx); {
	case err != nil:
		return err
	case b.slot < slot:
		return failure
	}
	return f.loadNewestBaseBackup(ctx)
}

// apply adds an object to the directory.
func (f *follower) apply(o *logObject) error {
	if o.storeID != f.storeID {
		return newCorruptObjectError(o.Slot, errors.New("it belongs to another store"))
	}
	groups, err := o.decodeCommitGroups()
	if err != nil {
		return err
	}
	save := f.tokens.write
	if f.wasWrittenLocally(o) {
		save = nil // the file is where the change came from, and may be newer
	}
	if err := f.local.Follow(o.logPosition(), groups, save); err != nil {
		return err
	}
	o.compressedGroups = nil
	if f.last = o; f.onApplied != nil {
		f.onApplied(o)
	}
	return nil
}

// wasWrittenLocally reports whether an object comes from this directory.
func (f *follower) wasWrittenLocally(o *logObject) bool {
	return o.author.directory == f.local.Attachment().Directory
}

// catchUp follows the log up to a slot that is missing, which need not be the end; see survey. step, unless it is nil, is
// called after each object.
func (f *follower) catchUp(ctx context.Context, step func()) error {
	for {
		err := f.replayLog(ctx, step)
		if errors.Is(err, bucket.ErrMissing) {
			return nil
		}
		if err := f.recoverFromLaterBackup(ctx, f.last.Slot+1, err); err != nil {
			return err
		}
	}
}

// replayLog applies objects until something fails. The more it finds, the more it fetches at once.
func (f *follower) replayLog(ctx context.Context, step func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type fetchResult struct {
		*logObject
		err error
	}
	var prefetches []chan fetchResult
	for width := 1; ; {
		for len(prefetches) < width {
			slot, maxBytes, result := f.last.Slot+1+uint64(len(prefetches)), int64(maxPrefetchBytes/width), make(chan fetchResult, 1)
			prefetches = append(prefetches, result)
			go func() {
				o, err := f.readLogObject(ctx, slot, maxBytes)
				result <- fetchResult{o, err}
			}()
		}
		next := <-prefetches[0]
		prefetches = prefetches[1:]
		if errors.Is(next.err, errTooLarge) {
			next.logObject, next.err = f.readLogObject(ctx, f.last.Slot+1, noSizeLimit)
		}
		switch {
		case next.err != nil:
			return next.err
		case next.Previous != f.last.hash:
			return newCorruptObjectError(next.Slot, errBrokenChain)
		case !f.until.IsZero() && next.time().After(f.until):
			return errRestorePointReached
		}
		width = max(1, min(width+1, maxPrefetchObjects, maxPrefetchBytes/(2*len(next.compressedGroups)+1)))
		if err := f.apply(next.logObject); err != nil {
			return err
		}
		if step != nil {
			step()
		}
	}
}

// missReason is why the next slot was missing.
type missReason int

const (
	missAtEndOfLog    missReason = iota // the log had nothing after it, so there is no gap
	missLogHasGrown                     // the log has grown since, and what comes after the slot is unknown
	missSkippedToBase                   // the slot was cleaned up, and a later base has been loaded
)

// resolveMissingLogObject finds out why the next slot was missing. It fails with [ErrDamaged] for a gap that no base has replaced.
func (f *follower) resolveMissingLogObject(ctx context.Context) (missReason, error) {
	slot := f.last.Slot + 1
	reason, err := f.classifyMissingLogObject(ctx, slot)
	if err != nil {
		return missSkippedToBase, f.recoverFromLaterBackup(ctx, slot, err)
	}
	return reason, nil
}

// classifyMissingLogObject fails with [ErrDamaged] if a missing slot is not the end of the log. The order matters: a later object
// proves that only if the slot is missing after that object was seen.
func (f *follower) classifyMissingLogObject(ctx context.Context, slot uint64) (missReason, error) {
	later, err := f.list(ctx, logPrefix, logObjectName(slot), 1)
	if err != nil {
		return 0, err
	}
	switch _, err := f.readLogObject(ctx, slot, 0); {
	case errors.Is(err, errTooLarge), err == nil, errors.Is(err, ErrDamaged):
		if len(later) == 0 {
			return missAtEndOfLog, nil
		}
		return missLogHasGrown, nil
	case !errors.Is(err, bucket.ErrMissing):
		return 0, err
	}
	all, err := f.listBaseBackups(ctx)
	if err != nil {
		return 0, err
	}
	if all[len(all)-1].slot < slot && len(later) == 0 {
		return missAtEndOfLog, nil
	}
	return 0, newCorruptObjectError(slot, errors.New("this object is missing, although later ones exist"))
}

// replayToEndOfLog follows the log to an end that it had during the call, and reports its progress.
func (f *follower) replayToEndOfLog(ctx context.Context) error {
	for {
		from := f.last.Slot
		end, err := f.estimateEndOfLog(ctx)
		if err != nil {
			return err
		}
		total := int64(end - from) // far below the limit
		step := func() {
			if f.last.Slot < end {
				f.progress.report(ctx, stepReplay, int64(f.last.Slot-from), total) // below total
			}
		}
		step()
		reason := missLogHasGrown
		if err = f.catchUp(ctx, step); err == nil {
			reason, err = f.resolveMissingLogObject(ctx)
		}
		if err != nil && !errors.Is(err, errRestorePointReached) {
			return err
		}
		if total > 0 {
			f.progress.report(ctx, stepReplay, total, total)
		}
		if reason != missSkippedToBase {
			return nil
		}
	}
}

// estimateEndOfLog finds the last slot to within an eighth, with a few requests. It is only good for showing progress.
func (f *follower) estimateEndOfLog(ctx context.Context) (uint64, error) {
	from := f.last.Slot
	end := from
	for {
		page, err := f.list(ctx, logPrefix, logObjectName(end), listPageSize)
		if err != nil || len(page) < listPageSize {
			return end + uint64(len(page)), err
		}
		end += max(listPageSize, (end-from)/8)
	}
}
