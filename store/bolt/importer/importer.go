// Package importer upgrades data directories and backups of the first engine (release 32f4bc6), which kept a
// store in one bbolt file of another layout. Package bolt knows nothing of that layout.
//
// The importer only reads the old file (oldfile.go, oldlog.go). It writes a new one in format 1 (newfile.go),
// which the engine upgrades further like any other. Neither layout can change any more.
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
	// oldFileBackupName is the name of the old file after an upgrade.
	oldFileBackupName = fileName + ".first-engine"
	// workDirPattern matches the directories that the engine removes as leftovers.
	workDirPattern = "incomplete-*.tmp"

	lockTimeout      = time.Second
	progressInterval = 2 * time.Second
)

// ErrFirstEngine means that a data directory has not been upgraded yet.
var ErrFirstEngine = errors.New("the data was written by the first engine (oncelog 32f4bc6); oncelog serve upgrades it")

// Open is like [bolt.Open], but first upgrades a directory of the first engine, and logs its progress. The old
// file stays beside the new one. If the upgrade fails, is killed, or ctx ends, the directory is still one of
// the first engine.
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

// Restore is like [bolt.Restore], but also accepts a backup of the first engine.
func Restore(ctx context.Context, dir string, from io.Reader, o bolt.RestoreOptions) (*bolt.Report, error) {
	o.Convert = func(ctx context.Context, path string) error {
		old, err := openOldFile(path)
		if old != nil {
			defer old.Close() //nolint:errcheck // the file was only read, so closing it cannot lose data
			newPath := path + ".new"
			if _, err = convertFile(ctx, old, newPath, time.Now(), o.Progress); err == nil {
				err = replaceOldFile(old, newPath)
			}
		}
		if errors.Is(err, errCorrupt) {
			return fmt.Errorf("%w: %w", bolt.ErrDamaged, err)
		}
		return err
	}
	return bolt.Restore(ctx, dir, from, o)
}

// Explain returns [ErrFirstEngine] if that is why package bolt has failed on a directory. Otherwise it returns err.
func Explain(dir string, err error) error {
	if mayBeOldFormatError(err) {
		if format, _ := inspectOldFile(filepath.Join(dir, fileName)); format != 0 {
			return ErrFirstEngine
		}
	}
	return err
}

// mayBeOldFormatError reports whether the engine has failed as it does on a file of the first engine. It finds such
// a file unreadable if it has no list of free pages.
func mayBeOldFormatError(err error) bool {
	return errors.Is(err, bolt.ErrForeign) || errors.Is(err, boltfile.ErrUnreadable)
}

// openOldFile locks a file of the first engine. For any other file it returns nil, and no error.
func openOldFile(path string) (*bbolt.DB, error) {
	format, problems := inspectOldFile(path)
	switch {
	case format == 0:
		return nil, nil //nolint:nilnil // not a legacy file; package bolt reports what is wrong with it
	case len(problems) > 0:
		return nil, newCorruptionError("%s", problems[0])
	case format != 2 && format != 3: // these two differ only in whether long batches are split
		return nil, fmt.Errorf("its file has that engine's format %d, not 3; start and stop oncelog 32f4bc6 on it first", format)
	}
	db, err := boltfile.Lock(path, lockTimeout)
	if errors.Is(err, berrors.ErrTimeout) {
		return nil, bolt.ErrInUse
	}
	if err != nil || readOldFormatVersion(db) == format {
		return db, err
	}
	return nil, db.Close() // another process has upgraded it meanwhile
}

// inspectOldFile returns the format of a file of the first engine, or 0, and what is wrong with its pages.
func inspectOldFile(path string) (format uint64, problems []string) {
	db, problems, _ := boltfile.Check(path, &bbolt.Options{Timeout: lockTimeout})
	if db == nil {
		return 0, nil
	}
	defer db.Close() //nolint:errcheck // the file was only read, so closing it cannot lose data
	return readOldFormatVersion(db), problems
}

// upgradeDataDir replaces the file of the first engine, if the directory has one.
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
	start, newPath := time.Now(), filepath.Join(workDir, fileName)
	corruptBatches, err := convertFile(ctx, old, newPath, now, newProgressLogger(ctx, log, "copy"))
	if err == nil {
		err = verifyConvertedStore(workDir, corruptBatches, newProgressLogger(ctx, log, "check"))
	}
	var kept string
	if err == nil {
		kept, err = backUpOldFile(old.Path(), workDir)
	}
	switch {
	case journal.IsFull(err):
		return fmt.Errorf("the disk needs room for a second copy of %s, which has not been changed: %w", old.Path(), err)
	case err != nil:
		return fmt.Errorf("%w; %s has not been changed", err, old.Path())
	}
	if err := replaceOldFile(old, newPath); err != nil {
		return err
	}
	if corruptBatches > 0 {
		log.WarnContext(ctx, "damaged batches have been carried over as they were; oncelog verify lists them", slog.Int("batches", corruptBatches))
	}
	log.InfoContext(ctx, "the data has been upgraded; delete the old file when you no longer need a way back",
		slog.String("old.file", kept), slog.Duration("duration", time.Since(start)))
	return nil
}

// prepareWorkDir removes what a killed upgrade has left in a directory, and makes a place for the new file.
func prepareWorkDir(dir string) (workDir string, err error) {
	for _, name := range journal.Files {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
			return "", fmt.Errorf("%w: the first engine had no journal; move the files journal.* out of %s", bolt.ErrApart, dir)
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

// verifyConvertedStore checks the new store. Its only problems may be the batches that were unreadable before.
func verifyConvertedStore(dir string, corruptBatches int, progress func(done, total int64)) error {
	report, err := bolt.Check(dir, progress)
	if err == nil && len(report.Problems) > corruptBatches {
		err = newCorruptionError("%s", report.Problems[0])
	}
	return err
}

// backUpOldFile gives the old file a second name, and returns it. It overwrites nothing: a file with that name may be
// what somebody has kept from an earlier upgrade.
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
			if err = os.Link(path, kept); err != nil { // some file systems have no links
				err = copyFile(path, filepath.Join(workDir, oldFileBackupName), kept)
			}
		} else if err == nil && !os.SameFile(old, other) {
			kept = filepath.Join(dir, fmt.Sprintf("%s.%d", oldFileBackupName, n))
			continue
		}
		return kept, errors.Join(err, journal.SyncDir(dir))
	}
}

// copyFile copies a file to via, and renames that when it is complete and on disk.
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

// replaceOldFile puts the new file in the place of the old one, in one step.
func replaceOldFile(old *bbolt.DB, newPath string) error {
	path := old.Path()
	if runtime.GOOS == "windows" { // which cannot replace an open file
		if err := old.Close(); err != nil {
			return err
		}
	}
	if err := os.Rename(newPath, path); err != nil {
		return err
	}
	return journal.SyncDir(filepath.Dir(path))
}

// newProgressLogger returns a function that logs how far a step has come, every few seconds.
func newProgressLogger(ctx context.Context, log *slog.Logger, step string) func(done, total int64) {
	var last time.Time
	return func(done, total int64) {
		if time.Since(last) >= progressInterval {
			last = time.Now()
			log.InfoContext(ctx, "upgrade progress", slog.String("step", step), slog.Int64("percent", 100*done/max(total, done, 1)), slog.Int64("bytes", done))
		}
	}
}
