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

// base is a backup in the bucket. It is as old as its slot.
type base struct {
	slot uint64
	sum  [sha256.Size]byte
	size int64
}

func (b *base) name() string { return fmt.Sprintf("%s%020d-%x", basePrefix, b.slot, b.sum) }

// parseBase reports false for an object that is not a base.
func parseBase(e bucket.Entry) (base, bool) {
	b := base{size: e.Size}
	slot, sum, _ := strings.Cut(strings.TrimPrefix(e.Name, basePrefix), "-")
	b.slot, _ = strconv.ParseUint(slot, 10, 64) // the name is compared below
	raw, _ := hex.DecodeString(sum)
	copy(b.sum[:], raw)
	return b, b.name() == e.Name
}

// bases lists the bases, oldest first. There is at least one, or it fails with [ErrDamaged].
func (r *remote) bases(ctx context.Context) (all []base, err error) {
	for after := ""; ; {
		page, err := r.list(ctx, basePrefix, after, pageSize)
		if err != nil {
			return nil, err
		}
		for _, e := range page {
			if b, ok := parseBase(e); ok {
				all = append(all, b)
			}
			after = e.Name
		}
		if len(page) < pageSize {
			break
		}
	}
	if len(all) == 0 {
		return nil, errNoBase
	}
	return all, nil
}

var errNoBase = fmt.Errorf("%w: the bucket has no base (full copy) to start from", ErrDamaged)

// newestAt returns the index of the newest base that is not from after a time, or -1. A base whose slot is gone counts
// as old, since the log is deleted from its start.
func (r *remote) newestAt(ctx context.Context, all []base, at time.Time) (int, error) {
	var failure error
	n := sort.Search(len(all), func(i int) bool {
		o, err := r.read(ctx, all[i].slot, anySize)
		if err != nil && !errors.Is(err, bucket.ErrMissing) {
			failure = err
		}
		return err == nil && o.time().After(at)
	})
	return n - 1, failure
}

// upload makes one attempt to store a copy as the base of a slot.
func (r *remote) upload(ctx context.Context, slot uint64, from *bolt.Base, m *meter) error {
	b := base{slot: slot, sum: from.SHA256}
	err := r.note(ctx, "upload", r.bucket.Upload(ctx, b.name(), m.reader(ctx, stepUpload, from.Content, from.Size), from.Size))
	if err != nil {
		return fmt.Errorf("upload the base: %w", err)
	}
	return nil
}
