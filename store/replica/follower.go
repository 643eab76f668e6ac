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

// A follower that is catching up downloads up to maxPrefetchObjects log objects concurrently, and divides
// maxPrefetchBytes of memory among them.
const (
	maxPrefetchObjects = 32
	maxPrefetchBytes   = 64 << 20
)

// A follower replays the bucket's replication log into a local data directory. Both standby servers and
// restores use it.
type follower struct {
	*bucketClient
	dir      string
	engine   bolt.Options
	tokens   accessTokenFile
	progress *progressReporter
	until    time.Time // target time of a point-in-time restore; zero means to replay the whole log

	storeID    string           // ID of the store that the bucket's log belongs to
	local      *bolt.Follower   // the local store that the log is applied to; nil while the data directory is closed
	last       *logObject       // the newest log object that the data directory contains
	loadedBase bool             // whether the data directory has been filled from a base backup
	onApplied  func(*logObject) // optional callback that runs after each log object is applied
}

// errRestorePointReached ends the replay when the next log object is newer than the target time of a
// point-in-time restore.
var errRestorePointReached = errors.New("the time has been reached")

var errBrokenChain = errors.New("this object does not follow from the one before it")

// loadStoreID reads the store's ID from the first log object into f.storeID. It returns [ErrNoStore] if the
// bucket contains no fully initialized store.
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
	case o == nil:
		// The bucket has a base backup, but the first log object was not found a moment ago. A concurrent Init
		// may have just created both, so read the object again before reporting corruption.
		if o, err = f.readLogObject(ctx, 0, noSizeLimit); err != nil {
			return treatMissingAsCorrupt(0, err)
		}
	case none:
		if later, err := f.list(ctx, logPrefix, logObjectName(0), 1); err != nil || len(later) > 0 {
			return errors.Join(err, errBases)
		}
		return fmt.Errorf("%w yet: oncelog bucket init has not finished; "+
			"if it has failed, empty the prefix and run it again", ErrNoStore)
	}

	f.storeID = o.storeID
	return nil
}

func treatMissingAsCorrupt(objectNumber uint64, err error) error {
	if errors.Is(err, bucket.ErrMissing) {
		return newCorruptObjectError(objectNumber, errors.New("it is missing"))
	}
	return err
}

// readLocalReplicationState returns the data directory's store ID and its position in the replication log, or
// nil if the directory is empty. It returns an error if the directory belongs to a different store than the
// bucket.
func (f *follower) readLocalReplicationState() (*bolt.Attachment, error) {
	at, err := bolt.Attached(f.dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, nil // an empty data directory is not an error
	case err == nil && at.Store != f.storeID:
		return nil, fmt.Errorf("data directory %s: %w, but to another bucket or prefix; "+
			"check --bucket, or use an empty directory", f.dir, bolt.ErrNotAttached)
	}
	return &at, err
}

// openDataDir prepares the data directory for replaying the replication log. An empty directory (at is nil) is
// filled from a base backup.
//
// Opening an existing directory discards its write-ahead log, so two checks come first:
//   - The bucket still contains, unchanged, the last log object that the local database has applied.
//   - The write-ahead log is no longer needed; see ensureJournalReplicated.
//
// If a check fails, the directory stays untouched unless a newer base backup can replace it.
func (f *follower) openDataDir(ctx context.Context, at *bolt.Attachment) error {
	if at == nil {
		return f.loadNewestBaseBackup(ctx)
	}

	o, err := f.readLogObject(ctx, at.Place.Slot, noSizeLimit)
	if err == nil && o.logPosition() != at.Place {
		err = newCorruptObjectError(o.Slot,
			fmt.Errorf("this object differs from the one that the data directory %s has applied", f.dir))
	}
	if err != nil {
		return f.recoverFromLaterBackup(ctx, at.Place.Slot+1, treatMissingAsCorrupt(at.Place.Slot, err))
	}

	f.last = o
	if err := f.ensureJournalReplicated(ctx, at); err != nil || f.loadedBase {
		return err
	}
	return f.openStoreAtLogObject(o)
}

// openStoreAtLogObject opens the local store and replays o, the log object at which the store left off. The
// store may so far contain only some of the commits in o.
func (f *follower) openStoreAtLogObject(o *logObject) (err error) {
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

// chooseBaseBackup returns the newest base backup, or for a point-in-time restore the newest one that is not
// after f.until. It returns [ErrTooEarly] if all backups are later than that.
func (f *follower) chooseBaseBackup(ctx context.Context) (baseBackup, error) {
	all, err := f.listBaseBackups(ctx)
	if err != nil {
		return baseBackup{}, err
	}

	i := len(all) - 1
	if !f.until.IsZero() {
		if i, err = f.findNewestBackupAsOf(ctx, all, f.until); err != nil {
			return baseBackup{}, err
		}
	}
	if i >= 0 {
		return all[i], nil
	}

	oldest, err := f.readLogObject(ctx, all[0].objectNumber, noSizeLimit)
	if err != nil {
		return baseBackup{}, errors.Join(ErrTooEarly, err)
	}
	// The oldest restorable time is rounded up to a millisecond, so that a restore succeeds if the user copies
	// the time from the message.
	earliest := oldest.time().Truncate(time.Millisecond).Add(time.Millisecond)
	return baseBackup{}, fmt.Errorf("%w, which is from %s", ErrTooEarly, earliest.Format(time.RFC3339Nano))
}

// loadNewestBaseBackup replaces the data directory with the newest suitable base backup. If the primary's
// cleanup deletes that backup during the download, a newer one must exist, so it chooses again.
func (f *follower) loadNewestBaseBackup(ctx context.Context) error {
	f.close() //nolint:errcheck // the local store is about to be replaced
	for tried := ""; ; {
		b, err := f.chooseBaseBackup(ctx)
		if err != nil {
			return err
		}

		err = f.loadBaseBackup(ctx, &b)
		if !errors.Is(err, bucket.ErrMissing) || b.objectName() == tried {
			return treatMissingAsCorrupt(b.objectNumber, err)
		}
		tried = b.objectName()
	}
}

func (f *follower) loadBaseBackup(ctx context.Context, b *baseBackup) error {
	o, err := f.readLogObject(ctx, b.objectNumber, noSizeLimit)
	if err != nil {
		return err
	}

	f.log.InfoContext(ctx, "loading a base from the bucket",
		slog.Uint64("slot", b.objectNumber), slog.Int64("bytes", b.size))
	options := bolt.LoadOptions{Store: f.storeID, Place: o.logPosition(), SHA256: b.sum, SaveTokens: f.tokens.write}
	if err := f.downloadBaseBackup(ctx, b, options); err != nil {
		return fmt.Errorf("load %s: %w", b.objectName(), err)
	}

	f.loadedBase = true
	return f.openStoreAtLogObject(o)
}

// downloadBaseBackup streams a base backup from the bucket into the data directory.
func (f *follower) downloadBaseBackup(ctx context.Context, b *baseBackup, options bolt.LoadOptions) error {
	d, err := f.openDownload(ctx, b.objectName(), wholeObject)
	if err != nil {
		return err
	}
	defer d.close()

	err = bolt.Load(ctx, f.dir, f.progress.wrapReader(ctx, StepLoad, d, b.size), options)
	// Prefer the download's error, so that a network failure is not reported as corruption.
	return cmp.Or(d.failure, err)
}

// recoverFromLaterBackup gets past a missing or corrupt log object by loading a base backup taken at or after
// that position in the log. It returns failure unchanged if there is no such backup, or if failure is not
// [ErrDamaged].
func (f *follower) recoverFromLaterBackup(ctx context.Context, objectNumber uint64, failure error) error {
	if !errors.Is(failure, ErrDamaged) {
		return failure
	}
	switch b, err := f.chooseBaseBackup(ctx); {
	case err != nil:
		return err
	case b.objectNumber < objectNumber:
		return failure
	}
	return f.loadNewestBaseBackup(ctx)
}

// apply applies the commit groups of a log object to the local store, and advances f.last.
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
		// This server wrote the log object, so any access tokens in it came from the local token file. Do not
		// overwrite that file, which may have been changed since.
		save = nil
	}
	if err := f.local.Follow(o.logPosition(), groups, save); err != nil {
		return err
	}

	o.compressedGroups = nil
	f.last = o
	if f.onApplied != nil {
		f.onApplied(o)
	}
	return nil
}

// wasWrittenLocally reports whether a log object was written by a server that ran on this data directory.
func (f *follower) wasWrittenLocally(o *logObject) bool {
	return o.author.directory == f.local.Attachment().Directory
}

// catchUp replays the replication log until the next object is not found. The caller can use
// resolveMissingLogObject to tell whether that is the end of the log or a gap. afterEachObject may be nil.
func (f *follower) catchUp(ctx context.Context, afterEachObject func()) error {
	for {
		err := f.replayLog(ctx, afterEachObject)
		if errors.Is(err, bucket.ErrMissing) {
			return nil
		}
		if err := f.recoverFromLaterBackup(ctx, f.last.Slot+1, err); err != nil {
			return err
		}
	}
}

// replayLog applies log objects in order until an error occurs, which at the end of the log is
// [bucket.ErrMissing]. The number of concurrent prefetches starts at one, and grows with each object that is
// found.
func (f *follower) replayLog(ctx context.Context, afterEachObject func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	type fetchResult struct {
		*logObject
		err error
	}
	var prefetches []chan fetchResult
	for width := 1; ; {
		for len(prefetches) < width {
			objectNumber := f.last.Slot + 1 + uint64(len(prefetches))
			maxBytes := int64(maxPrefetchBytes / width)
			result := make(chan fetchResult, 1)
			prefetches = append(prefetches, result)
			go func() {
				o, err := f.readLogObject(ctx, objectNumber, maxBytes)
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
		if afterEachObject != nil {
			afterEachObject()
		}
	}
}

// A missReason explains why a follower did not find the next log object in the bucket.
type missReason int

const (
	missAtEndOfLog    missReason = iota // the follower had reached the end of the replication log
	missLogHasGrown                     // the primary has since written the missing log object and later ones
	missSkippedToBase                   // the log object was deleted, and a later base backup was loaded instead
)

// resolveMissingLogObject determines why the next log object was not found. At a gap in the log it loads a
// later base backup, or returns [ErrDamaged] if there is none.
func (f *follower) resolveMissingLogObject(ctx context.Context) (missReason, error) {
	objectNumber := f.last.Slot + 1
	reason, err := f.classifyMissingLogObject(ctx, objectNumber)
	if err != nil {
		return missSkippedToBase, f.recoverFromLaterBackup(ctx, objectNumber, err)
	}
	return reason, nil
}

// classifyMissingLogObject checks whether a log object that was not found marks the end of the log, and returns
// [ErrDamaged] if it is a gap. It first lists later objects, and then rereads the missing one. In the opposite
// order, objects that the primary appends between the two requests would look like a gap.
func (f *follower) classifyMissingLogObject(ctx context.Context, objectNumber uint64) (missReason, error) {
	later, err := f.list(ctx, logPrefix, logObjectName(objectNumber), 1)
	if err != nil {
		return 0, err
	}

	switch _, err := f.readLogObject(ctx, objectNumber, 0); {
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
	if all[len(all)-1].objectNumber < objectNumber && len(later) == 0 {
		return missAtEndOfLog, nil
	}
	return 0, newCorruptObjectError(objectNumber, errors.New("this object is missing, although later ones exist"))
}

// replayToEndOfLog replays at least the log objects that existed when it was called, or up to f.until for a
// point-in-time restore. It reports its progress.
func (f *follower) replayToEndOfLog(ctx context.Context) error {
	for {
		from := f.last.Slot
		end, err := f.estimateEndOfLog(ctx)
		if err != nil {
			return err
		}

		total := int64(end - from) // a count of log objects cannot overflow int64
		step := func() {
			if f.last.Slot < end {
				f.progress.report(ctx, StepReplay, int64(f.last.Slot-from), total)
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
			f.progress.report(ctx, StepReplay, total, total)
		}
		if reason != missSkippedToBase {
			return nil
		}
	}
}

// estimateEndOfLog estimates the number of the last log object with a few list requests. It may overestimate
// the remaining objects by an eighth, so the result is only suitable for showing progress.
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
