package replica

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

const basePrefix = "base/"

// A baseBackup identifies a full backup of the store in the bucket.
type baseBackup struct {
	// objectNumber is where replay of the replication log starts after the backup is loaded.
	objectNumber uint64
	sum          [sha256.Size]byte
	size         int64
	modified     time.Time // when its upload ended, on the bucket's clock
}

func (b *baseBackup) objectName() string {
	return fmt.Sprintf("%s%020d-%x", basePrefix, b.objectNumber, b.sum)
}

// parseBaseBackupEntry parses an entry of a bucket listing whose name has the form base/<number>-<sha256>. It
// returns false for any other name.
func parseBaseBackupEntry(e bucket.Entry) (baseBackup, bool) {
	b := baseBackup{size: e.Size, modified: e.Modified}
	objectNumber, sum, _ := strings.Cut(strings.TrimPrefix(e.Name, basePrefix), "-")
	// Parse errors can be ignored, because the result is validated by formatting it again and comparing it with
	// e.Name.
	b.objectNumber, _ = strconv.ParseUint(objectNumber, 10, 64)
	raw, _ := hex.DecodeString(sum)
	copy(b.sum[:], raw)
	return b, b.objectName() == e.Name
}

// listBaseBackups returns the base backups in the bucket, oldest first. It returns [ErrDamaged] if there are
// none.
func (c *bucketClient) listBaseBackups(ctx context.Context) (all []baseBackup, err error) {
	for after := ""; ; {
		page, err := c.list(ctx, basePrefix, after, listPageSize)
		if err != nil {
			return nil, err
		}
		for _, e := range page {
			if b, ok := parseBaseBackupEntry(e); ok {
				all = append(all, b)
			}
			after = e.Name
		}
		if len(page) < listPageSize {
			break
		}
	}

	if len(all) == 0 {
		return nil, errNoBase
	}
	return all, nil
}

var errNoBase = fmt.Errorf("%w: the bucket has no base (full copy) to start from", ErrDamaged)

// findNewestBackupAsOf returns the index of the newest base backup taken at or before the given time, or -1. It
// reads each backup's time from the log object with the same number. A backup is unusable without that object, and is
// never chosen.
func (c *bucketClient) findNewestBackupAsOf(ctx context.Context, all []baseBackup, at time.Time) (int, error) {
	var failure error
	n := sort.Search(len(all), func(i int) bool {
		// An unusable backup counts as having the time of the next usable one, which keeps the list sorted.
		for _, b := range all[i:] {
			o, err := c.readLogObject(ctx, b.objectNumber, noSizeLimit)
			if err == nil {
				return o.time().After(at)
			}
			if !isMissingOrDamaged(err) {
				failure = err
				break
			}
		}
		return true
	})
	return n - 1, failure
}

func isMissingOrDamaged(err error) bool {
	return errors.Is(err, bucket.ErrMissing) || errors.Is(err, ErrDamaged)
}

// uploadBaseBackup makes one attempt to upload a full backup of the store that was taken at the given position
// in the replication log.
func (c *bucketClient) uploadBaseBackup(
	ctx context.Context, objectNumber uint64, from *bolt.Base, progress *progressReporter,
) error {
	b := baseBackup{objectNumber: objectNumber, sum: from.SHA256}
	content := progress.wrapReader(ctx, StepUpload, from.Content, from.Size)
	err := c.recordRequestOutcome(ctx, "upload", c.bucket.Upload(ctx, b.objectName(), content, from.Size))
	if err != nil {
		return fmt.Errorf("upload the base: %w", err)
	}
	return nil
}
