package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

// A bucket can pass the probe and still let two conditional writes win: a MinIO that gets a second pool later does. Both
// servers then take the slot for theirs, and would go on acknowledging records that no restore finds. So a writer reads
// the head of each of its slots back a moment later, and its fence again and again. Nothing waits for that, so it limits
// the loss and does not prevent it. The same goes for a bucket that confirms a write and then loses the object.

const (
	maxUnverified         = 1000 // slots beyond that are not read back
	maxConcurrentVerifies = 8
)

var errObjectLost = errors.New("the bucket has confirmed this object, and no longer has it; keep this server's data directory, which has all records")

func newSplitBrainError(slot uint64) error {
	return fmt.Errorf("the bucket is unsafe: it has let two servers write slot %d, and may lack acknowledged records; "+
		"stop all servers and keep their directories, because %w", slot, bucket.ErrUnsafe)
}

// verifyWritesLoop ends the rounds if a slot that they have written is missing, or has another server's object.
func (m *maintenance) verifyWritesLoop(ctx context.Context) {
	fence, fenceVerified := m.Server.last.logObjectHeader, time.Time{}
	// Each slot waits for one turn, so that a write that has won beside it has arrived.
	for due := []logObjectHeader(nil); sleep(ctx, maintenanceInterval) == nil; {
		if time.Since(fenceVerified) >= heartbeatInterval {
			due, fenceVerified = append(due, fence), time.Now()
		}
		var verifying errgroup.Group
		verifying.SetLimit(maxConcurrentVerifies)
		for i := range due {
			verifying.Go(func() error {
				if err := m.verifyWritten(ctx, &due[i]); errors.Is(err, bucket.ErrUnsafe) || errors.Is(err, ErrDamaged) {
					m.uploader.stop(err)
				}
				return nil // the rounds report an outage
			})
		}
		verifying.Wait() //nolint:errcheck // none fails
		m.uploader.mu.Lock()
		due, m.uploader.unverified = m.uploader.unverified, nil
		m.uploader.mu.Unlock()
	}
}

// verifyWritten fails with [bucket.ErrUnsafe] if a slot that this server has written has another object, and with
// [ErrDamaged] if it has none.
func (c *bucketClient) verifyWritten(ctx context.Context, written *logObjectHeader) error {
	found, err := c.readLogObjectHeader(ctx, written.Slot)
	missing := errors.Is(err, bucket.ErrMissing)
	if !missing && (err != nil || found == *written) {
		return err
	}
	// The slot may have been cleaned up, and a late write may have filled it again. Then a base lies beyond it, and nobody
	// reads it any more.
	switch all, err := c.listBaseBackups(ctx); {
	case err != nil || all[len(all)-1].slot > written.Slot:
		return err
	case missing:
		return newCorruptObjectError(written.Slot, errObjectLost)
	}
	return newSplitBrainError(written.Slot)
}

// writeGapMarkerIfObjectLost adds an empty slot if the rounds have ended because one was lost. If the lost slot was the last, a standby
// would otherwise take it for the end of the log, and go on without its records.
func (u *uploader) writeGapMarkerIfObjectLost() {
	if !errors.Is(context.Cause(u.ctx), errObjectLost) {
		return
	}
	ctx := context.WithoutCancel(u.ctx)
	next, content := u.last.newSuccessor(kindData, u.author, nil)
	_ = u.client.createIfAbsent(ctx, stallTimeout, logObjectName(next.Slot), content) // the loss is reported in any case
}

// checkLogHasNoGap fails with [ErrDamaged] unless the log has all slots after one, up to last.
func (c *bucketClient) checkLogHasNoGap(ctx context.Context, slot, last uint64) error {
	for after := logObjectName(slot); slot < last; {
		page, err := c.list(ctx, logPrefix, after, listPageSize)
		if err != nil {
			return err
		}
		for _, e := range page {
			if after = e.Name; after == logObjectName(slot+1) {
				slot++
			}
		}
		if slot < last && (len(page) < listPageSize || after > logObjectName(slot+1)) {
			return treatMissingAsCorrupt(slot+1, bucket.ErrMissing)
		}
	}
	return nil
}

// readLogObjectHeader fetches only the head of a slot's object, and does not check it. It is zero if the object is too short.
func (c *bucketClient) readLogObjectHeader(ctx context.Context, slot uint64) (h logObjectHeader, err error) {
	const start = len(magic) + 2 // after the format
	d, err := c.openDownload(ctx, logObjectName(slot), int64(start+binary.Size(&h)))
	if err != nil {
		return h, err
	}
	defer d.close()
	content, err := io.ReadAll(d)
	if err == nil && int64(len(content)) == d.size {
		_, err = binary.Decode(content[start:], binary.BigEndian, &h)
	}
	return h, err
}
