package replica

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

// Find checks whether the bucket's prefix contains a store, without writing anything. It returns nil if so, and
// [ErrNoStore] if there is none or [Init] has not finished.
func Find(ctx context.Context, b bucket.Bucket) error {
	f := &follower{bucketClient: newBucketClient(b, new(Options).logger())}
	return f.loadStoreID(ctx)
}

// Init creates a store under the bucket's prefix. It returns [ErrUsed] if the prefix is not empty, and
// [bucket.ErrLocked] if a retention policy prevents deletes.
//
// If from is "", the new store is empty. Otherwise, Init uploads the data directory from, which no server may
// be using, and marks that directory as replicated to this bucket. The access tokens in o.TokenFile are
// uploaded too.
func Init(ctx context.Context, b bucket.Bucket, from string, o Options) error {
	if from == "" {
		dir, err := os.MkdirTemp("", "oncelog-init-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir) //nolint:errcheck // a leftover temporary directory is harmless
		from = dir
		o.Engine.DiskReserve = -1
	} else if err := checkHasUnreplicatedStore(from); err != nil {
		return err
	}

	if err := initFromDataDir(ctx, newBucketClient(b, o.logger()), from, &o); err != nil {
		return fmt.Errorf("%s: %w", b, err)
	}
	return nil
}

// checkHasUnreplicatedStore returns an error unless dir contains a store that is not yet replicated to any
// bucket.
func checkHasUnreplicatedStore(dir string) error {
	switch _, err := bolt.Attached(dir); {
	case err == nil:
		return fmt.Errorf("data directory %s: %w", dir, bolt.ErrAttached)
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("there is no oncelog store in %s", dir)
	case !errors.Is(err, bolt.ErrNotAttached):
		return err
	}
	return nil
}

func initFromDataDir(ctx context.Context, c *bucketClient, dir string, o *Options) error {
	found, err := c.list(ctx, "", "", listPageSize)
	if errors.Is(err, bucket.ErrNoBucket) {
		return fmt.Errorf("%w, and none can be made: %w; create the bucket first", ErrNoStore, err)
	}
	if err != nil {
		return err
	}
	for _, e := range found {
		// Two kinds of object do not count as data: the folder placeholder that cloud consoles create, whose
		// relative name is empty, and leftovers of an interrupted bucket probe.
		if e.Name != "" && !strings.HasPrefix(e.Name, probePrefix) {
			return fmt.Errorf("%w: it has %q", ErrUsed, e.Name)
		}
	}

	tokens, err := accessTokenFile(o.TokenFile).read()
	if err != nil {
		return err
	}

	if err := c.probeBucketForNewStore(ctx); err != nil {
		return err
	}

	id := rand.Text()
	return bolt.Attach(ctx, dir, o.Engine, id, tokens, func(b *bolt.Base) (bolt.Place, error) {
		fence, content := newFirstLogObject(id, writerIdentity{name: o.Name})
		switch _, err := c.writeLogObject(ctx, 0, content); {
		case errors.Is(err, errLogObjectConflict):
			return bolt.Place{}, fmt.Errorf("%w: somebody else has just made a store there", ErrUsed)
		case err != nil:
			return bolt.Place{}, err
		}

		if err := c.uploadBaseBackup(ctx, 0, b, o.newProgressReporter()); err != nil {
			return bolt.Place{}, fmt.Errorf("%w; empty the prefix before you try again", err)
		}
		return fence.logPosition(), nil
	})
}
