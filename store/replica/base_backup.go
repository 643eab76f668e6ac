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

// baseBackup is a backup in the bucket. It is as old as its slot.
type baseBackup struct {
	slot uint64
	sum  [sha256.Size]byte
	size int64
}

func (b *baseBackup) objectName() string { return fmt.Sprintf("%s%020d-%x", basePrefix, b.slot, b.sum) }

// parseBaseBackupEntry reports false for an object that is not a base.
func parseBaseBackupEntry(e bucket.Entry) (baseBackup, bool) {
	b := baseBackup{size: e.Size}
	slot, sum, _ := strings.Cut(strings.TrimPrefix(e.Name, basePrefix), "-")
	b.slot, _ = strconv.ParseUint(slot, 10, 64) // the name is compared below
	raw, _ := hex.DecodeString(sum)
	copy(b.sum[:], raw)
	return b, b.objectName() == e.Name
}

// listBaseBackups lists the bases, oldest first. There is at least one, or it fails with [ErrDamaged].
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

// findNewestBackupAsOf returns the index of the newest base that is not from after a time, or -1. A base whose slot is gone counts
// as old, since the log is deleted from its start.
func (c *bucketClient) findNewestBackupAsOf(ctx context.Context, all []baseBackup, at time.Time) (int, error) {
	var failure error
	n := sort.Search(len(all), func(i int) bool {
		o, err := c.readLogObject(ctx, all[i].slot, noSizeLimit)
		if err != nil && !errors.Is(err, bucket.ErrMissing) {
			failure = err
		}
		return err == nil && o.time().After(at)
	})
	return n - 1, failure
}

// uploadBaseBackup makes one attempt to store a copy as the base of a slot.
func (c *bucketClient) uploadBaseBackup(ctx context.Context, slot uint64, from *bolt.Base, progress *progressReporter) error {
	b := baseBackup{slot: slot, sum: from.SHA256}
	err := c.recordRequestOutcome(ctx, "upload", c.bucket.Upload(ctx, b.objectName(), progress.wrapReader(ctx, stepUpload, from.Content, from.Size), from.Size))
	if err != nil {
		return fmt.Errorf("upload the base: %w", err)
	}
	return nil
}
