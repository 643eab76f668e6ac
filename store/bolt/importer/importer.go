// Package importer upgrades data directories and backups written by the legacy storage engine of release
// 32f4bc6, also called the first engine. That engine kept a store in a single bbolt file, in a layout that
// package bolt cannot read.
//
// The importer never modifies the legacy file (old_file.go, old_log.go). It writes a new file in format 1
// (new_file.go), which package bolt then upgrades like any other. Both layouts are frozen. Start reading at
// [Open], and continue in convert.go.
//
// This package is an implementation detail of oncelog, and can change in any release.
package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/journal"
)

const (
	fileName = "oncelog.db"
	// oldFileBackupName is the name under which the legacy database file is kept after an upgrade.
	oldFileBackupName = fileName + ".first-engine"
	// workDirPattern names the upgrade's temporary directory. The engine deletes leftover directories with such
	// names at startup.
	workDirPattern = "incomplete-*.tmp"

	lockTimeout      = time.Second
	progressInterval = 2 * time.Second
)

// ErrFirstEngine means that a data directory is still in the legacy storage engine's format, and must be
// upgraded.
var ErrFirstEngine = errors.New("the data was written by the first engine (oncelog 32f4bc6); oncelog serve upgrades it")

// Open opens a store with [bolt.Open]. If the directory is in the legacy format, Open upgrades it first, logs
// the progress, and keeps the old file next to the new one. If the upgrade fails, the process is killed or ctx
// is cancelled, the directory stays in the legacy format.
func Open(ctx context.Context, dir string, o bolt.Options) (*bolt.Store, error) {
	s, err := bolt.Open(dir, o)
	if !mayBeOldFormatError(err) {
		return s, err
	}

	now := time.Now()
	if o.Now != nil {
		now = o.Now()
	}
	if err := upgradeDataDir(ctx, dir, now, cmp.Or(o.Logger, slog.New(slog.DiscardHandler))); err != nil {
		return nil, fmt.Errorf("upgrade the data of the first engine (oncelog 32f4bc6): %w", err)
	}
	return bolt.Open(dir, o)
}

// Restore restores a backup with [bolt.Restore], and converts it if the legacy storage engine wrote it.
func Restore(ctx context.Context, dir string, from io.Reader, o bolt.RestoreOptions) (*bolt.Report, error) {
	o.Convert = func(ctx context.Context, path string) error {
		err := convertBackupFile(ctx, path, o.Progress)
		if errors.Is(err, errCorrupt) {
			return fmt.Errorf("%w: %w", bolt.ErrDamaged, err)
		}
		return err
	}
	return bolt.Restore(ctx, dir, from, o)
}

// convertBackupFile replaces a legacy database file with its converted form. It leaves any other file as it is.
func convertBackupFile(ctx context.Context, path string, progress func(done, total int64)) error {
	old, err := openOldFile(path)
	if old == nil {
		return err
	}
	defer old.Close() //nolint:errcheck // the file was only read, so closing it cannot lose data

	newPath := path + ".new"
	if _, err := convertFile(ctx, old, newPath, time.Now(), progress); err != nil {
		return err
	}
	return replaceOldFile(old, newPath)
}

// Explain takes the error that package bolt returned for dir. It returns [ErrFirstEngine] if the cause is that
// dir is in the legacy format, and err otherwise.
func Explain(dir string, err error) error {
	if mayBeOldFormatError(err) {
		if format, _ := inspectOldFile(filepath.Join(dir, fileName)); format != 0 {
			return ErrFirstEngine
		}
	}
	return err
}

// mayBeOldFormatError reports whether err is one of the errors that package bolt returns for a legacy database
// file. That includes ErrUnreadable, because a legacy file may have no bbolt freelist, which looks like
// corruption.
func mayBeOldFormatError(err error) bool {
	return errors.Is(err, bolt.ErrForeign) || errors.Is(err, boltfile.ErrUnreadable)
}

// openOldFile opens and locks a legacy database file. For any other file it returns nil and no error.
func openOldFile(path string) (*bbolt.DB, error) {
	format, problems := inspectOldFile(path)
	switch {
	case format == 0:
		return nil, nil // not a legacy file; package bolt reports what is wrong with it
	case len(problems) > 0:
		return nil, newCorruptionError("%s", problems[0])
	case format != 2 && format != 3:
		// Only legacy formats 2 and 3 can be imported. They differ only in whether large batches are split
		// across rows.
		return nil, fmt.Errorf(
			"its file has that engine's format %d, not 3; start and stop oncelog 32f4bc6 on it first",
			format)
	}

	db, err := boltfile.Lock(path, lockTimeout)
	if errors.Is(err, berrors.ErrTimeout) {
		return nil, bolt.ErrInUse
	}
	if err != nil || readOldFormatVersion(db) == format {
		return db, err
	}
	return nil, db.Close() // another process upgraded the file before we got the lock
}

// inspectOldFile returns the format version of a legacy database file, and any problems in its pages. The
// version is 0 if the file is not a legacy file or cannot be read.
func inspectOldFile(path string) (format uint64, problems []string) {
	db, problems, _ := boltfile.Check(path, &bbolt.Options{Timeout: lockTimeout})
	if db == nil {
		return 0, nil
	}
	defer db.Close() //nolint:errcheck // the file was only read, so closing it cannot lose data
	return readOldFormatVersion(db), problems
}

// upgradeDataDir converts the legacy database file in dir, verifies the result, and swaps it in. It does
// nothing if dir contains no legacy file.
func upgradeDataDir(ctx context.Context, dir string, now time.Time, log *slog.Logger) error {
	old, err := openOldFile(filepath.Join(dir, fileName))
	if old == nil {
		return err
	}
	defer old.Close() //nolint:errcheck // the file was only read, so closing it cannot lose data

	workDir, err := prepareWorkDir(dir)
	if err != nil {
		return err
	}
	defer os.RemoveAll(workDir) //nolint:errcheck // the next startup removes a leftover directory

	log.InfoContext(ctx, "upgrading the data of the first engine", slog.String("data", dir))
	start := time.Now()
	newPath := filepath.Join(workDir, fileName)
	corruptBatches, err := convertFile(ctx, old, newPath, now, newProgressLogger(ctx, log, "copy"))
	if err != nil {
		return wrapUpgradeError(old.Path(), err)
	}
	if err := verifyConvertedStore(workDir, corruptBatches, newProgressLogger(ctx, log, "check")); err != nil {
		return wrapUpgradeError(old.Path(), err)
	}

	kept, err := backUpOldFile(old.Path(), workDir)
	if err != nil {
		return wrapUpgradeError(old.Path(), err)
	}
	if err := replaceOldFile(old, newPath); err != nil {
		return err
	}

	if corruptBatches > 0 {
		log.WarnContext(ctx, "damaged batches have been carried over as they were; oncelog verify lists them",
			slog.Int("batches", corruptBatches))
	}
	log.InfoContext(ctx, "the data has been upgraded; delete the old file when you no longer need a way back",
		slog.String("old.file", kept), slog.Duration("duration", time.Since(start)))
	return nil
}

// wrapUpgradeError adds to the error of a failed upgrade that the legacy database file is unchanged.
func wrapUpgradeError(oldPath string, err error) error {
	if journal.IsFull(err) {
		return fmt.Errorf("the disk needs room for a second copy of %s, which has not been changed: %w", oldPath, err)
	}
	return fmt.Errorf("%w; %s has not been changed", err, oldPath)
}

// prepareWorkDir removes the leftovers of any interrupted upgrade, and creates a temporary directory for the
// new file. It fails if dir contains write-ahead log files, which cannot belong to a legacy store.
func prepareWorkDir(dir string) (workDir string, err error) {
	for _, name := range journal.Files {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
			return "", fmt.Errorf("%w: the first engine had no journal; move the files journal.* out of %s",
				bolt.ErrApart, dir)
		}
	}

	left, err := fs.Glob(os.DirFS(dir), workDirPattern)
	for _, name := range left {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
	}
	if err != nil {
		return "", err
	}
	return os.MkdirTemp(dir, workDirPattern)
}

// verifyConvertedStore runs the consistency check on the converted store. It tolerates one problem for each
// batch that was already corrupt in the legacy file.
func verifyConvertedStore(dir string, corruptBatches int, progress func(done, total int64)) error {
	report, err := bolt.Check(dir, progress)
	if err != nil {
		return err
	}
	if len(report.Problems) > corruptBatches {
		return newCorruptionError("%s", report.Problems[0])
	}
	return nil
}

// backUpOldFile hard-links or copies the legacy database file to a backup name, and returns that path. If a
// different file has the name, it adds a numeric suffix, because that file may be the backup from an earlier
// upgrade.
func backUpOldFile(path, workDir string) (string, error) {
	dir := filepath.Dir(path)
	old, err := os.Stat(path)
	if err != nil {
		return "", err
	}

	kept := filepath.Join(dir, oldFileBackupName)
	for n := 2; ; n++ {
		other, err := os.Lstat(kept)
		if errors.Is(err, fs.ErrNotExist) {
			// Fall back to a copy on file systems without hard links.
			if err = os.Link(path, kept); err != nil {
				err = copyFile(path, filepath.Join(workDir, oldFileBackupName), kept)
			}
		} else if err == nil && !os.SameFile(old, other) {
			kept = filepath.Join(dir, fmt.Sprintf("%s.%d", oldFileBackupName, n))
			continue
		}
		return kept, errors.Join(err, journal.SyncDir(dir))
	}
}

// copyFile copies a file atomically: it writes the copy to tempPath, syncs it, and renames it to its
// destination.
func copyFile(from, tempPath, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // the file was only read, so closing it cannot lose data

	out, err := os.OpenFile(tempPath, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}

	_, err = io.Copy(out, in)
	if err := errors.Join(err, out.Sync(), out.Close()); err != nil {
		return err
	}
	return os.Rename(tempPath, to)
}

// replaceOldFile atomically renames the converted file over the legacy database file.
func replaceOldFile(old *bbolt.DB, newPath string) error {
	path := old.Path()
	if runtime.GOOS == "windows" { // close the file first, because Windows cannot replace an open file
		if err := old.Close(); err != nil {
			return err
		}
	}

	if err := os.Rename(newPath, path); err != nil {
		return err
	}
	return journal.SyncDir(filepath.Dir(path))
}

// newProgressLogger returns a callback that logs the progress of an upgrade step, at most once per
// progressInterval.
func newProgressLogger(ctx context.Context, log *slog.Logger, step string) func(done, total int64) {
	var last time.Time
	return func(done, total int64) {
		if time.Since(last) >= progressInterval {
			last = time.Now()
			log.InfoContext(ctx, "upgrade progress",
				slog.String("step", step),
				slog.Int64("percent", 100*done/max(total, done, 1)),
				slog.Int64("bytes", done))
		}
	}
}
