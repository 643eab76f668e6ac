package replica

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

// Restored is the last slot that a restore has replayed, and its time.
type Restored struct {
	Slot uint64
	At   time.Time
}

// Restore makes a data directory with what the bucket had at a time, or with all of it if at is zero. The directory is not
// attached, and begins a new history like one from a backup. Its tokens go to o.TokenFile.
//
// It only reads the bucket. It fails if dir has a store, and with [ErrNoStore], [ErrTooEarly] and [ErrDamaged], and then
// leaves nothing in dir.
func Restore(ctx context.Context, b bucket.Bucket, dir string, at time.Time, o Options) (Restored, error) {
	if _, err := bolt.Attached(dir); err == nil || errors.Is(err, bolt.ErrNotAttached) {
		return Restored{}, fmt.Errorf("there is already a store, which has not been changed: %s; choose another directory", dir)
	} else if !errors.Is(err, os.ErrNotExist) {
		return Restored{}, err
	}
	before, errBefore := os.ReadDir(dir)
	f := &follower{bucketClient: newBucketClient(b, o.logger()), dir: dir, engine: o.Engine, progress: o.newProgressReporter(), until: at}
	err := f.restore(ctx, tokenFile(o.TokenFile))
	if err == nil {
		return Restored{f.last.Slot, f.last.time()}, nil
	}
	f.close() //nolint:errcheck // it is being deleted
	if f.loadedBase {
		err = errors.Join(err, removeNewDirEntries(dir, before))
	}
	if errBefore != nil {
		os.Remove(dir) //nolint:errcheck // if it is not empty, the rest is not ours
	}
	return Restored{}, fmt.Errorf("%s: %w", b, err)
}

func (f *follower) restore(ctx context.Context, tokens tokenFile) error {
	if err := f.loadStoreID(ctx); err != nil {
		return err
	}
	if err := f.loadNewestBaseBackup(ctx); err != nil {
		return err
	}
	if err := f.replayToEndOfLog(ctx); err != nil {
		return err
	}
	// The tokens come first, so that the store can never be served without them.
	if err := errors.Join(tokens.write(f.local.Tokens()), f.close()); err != nil {
		return err
	}
	return bolt.Leave(f.dir, f.engine)
}

// removeNewDirEntries deletes what a directory did not have before.
func removeNewDirEntries(dir string, before []os.DirEntry) error {
	now, err := os.ReadDir(dir)
	for _, e := range now {
		if !slices.ContainsFunc(before, func(old os.DirEntry) bool { return old.Name() == e.Name() }) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	return err
}
