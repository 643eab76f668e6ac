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

// Restored holds the number and the timestamp of the last log object that [Restore] replayed.
type Restored struct {
	Slot uint64
	At   time.Time
}

// Restore creates a data directory with the state that the bucket had at the given time, or with its latest
// state if at is zero. The restored store is independent of the bucket, like one restored from a backup file.
// Its access tokens are written to o.TokenFile.
//
// Restore never writes to the bucket. It fails if dir already contains a store, and can return [ErrNoStore],
// [ErrTooEarly] and [ErrDamaged]. After a failure, it removes the files that it created in dir.
func Restore(ctx context.Context, b bucket.Bucket, dir string, at time.Time, o Options) (Restored, error) {
	if _, err := bolt.Attached(dir); err == nil || errors.Is(err, bolt.ErrNotAttached) {
		return Restored{}, fmt.Errorf("there is already a store, which has not been changed: %s; "+
			"choose another directory", dir)
	} else if !errors.Is(err, os.ErrNotExist) {
		return Restored{}, err
	}

	before, errBefore := os.ReadDir(dir)
	f := &follower{
		bucketClient: newBucketClient(b, o.logger()),
		dir:          dir,
		engine:       o.Engine,
		progress:     o.newProgressReporter(),
		until:        at,
	}
	err := f.restore(ctx, accessTokenFile(o.TokenFile))
	if err == nil {
		return Restored{f.last.Slot, f.last.time()}, nil
	}

	f.close() //nolint:errcheck // the partly restored store is about to be deleted
	if f.loadedBase {
		err = errors.Join(err, removeNewDirEntries(dir, before))
	}
	if errBefore != nil {
		os.Remove(dir) //nolint:errcheck // a directory that still contains other files must stay
	}
	return Restored{}, fmt.Errorf("%s: %w", b, err)
}

func (f *follower) restore(ctx context.Context, tokens accessTokenFile) error {
	if err := f.loadStoreID(ctx); err != nil {
		return err
	}
	if err := f.loadNewestBaseBackup(ctx); err != nil {
		return err
	}
	if err := f.replayToEndOfLog(ctx); err != nil {
		return err
	}

	// Write the access tokens before the restored store becomes usable, so that a crash in between cannot leave
	// a store that is served without authentication.
	if err := errors.Join(tokens.write(f.local.Tokens()), f.close()); err != nil {
		return err
	}
	return bolt.Leave(f.dir, f.engine)
}

// removeNewDirEntries deletes every file and subdirectory of dir that is not listed in before.
func removeNewDirEntries(dir string, before []os.DirEntry) error {
	now, err := os.ReadDir(dir)
	for _, e := range now {
		if !slices.ContainsFunc(before, func(old os.DirEntry) bool { return old.Name() == e.Name() }) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	return err
}
