package replica

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

// A bucket can pass the startup probe and later accept two conditional writes to the same name, as MinIO does
// after a second storage pool is added. Two servers then both act as the primary, and acknowledge records that
// no restore will find. A bucket may also confirm a write and then lose the object.
//
// To detect both faults, the primary reads back the header of each log object shortly after writing it, and
// periodically rereads the fence object with which it took over. Acknowledgements do not wait for these checks,
// so the checks limit the data loss but cannot prevent it.

const (
	maxUnverified         = 1000 // limit on the log objects queued for reading back; further ones are not verified
	maxConcurrentVerifies = 8
)

var errObjectLost = errors.New("the bucket has confirmed this object, and no longer has it; " +
	"keep this server's data directory, which has all records")

func newSplitBrainError(objectNumber uint64) error {
	return fmt.Errorf("the bucket is unsafe: it has let two servers write slot %d, and may lack acknowledged records; "+
		"stop all servers and keep their directories, because %w", objectNumber, bucket.ErrUnsafe)
}

// verifyWritesLoop reads back the log objects that this primary has written. It stops the uploader if one is
// missing or has been replaced by another server's object, and requests an audit if one is corrupt.
func (m *maintenanceRunner) verifyWritesLoop(ctx context.Context) {
	fence := m.Server.last.logObjectHeader
	var fenceVerified time.Time
	// Each uploaded log object waits for one more pass of this loop before it is read back. If another server
	// has overwritten the object, the delay gives that write time to become visible.
	for due := []logObjectHeader(nil); sleep(ctx, maintenanceInterval) == nil; {
		if time.Since(fenceVerified) >= heartbeatInterval {
			due = append(due, fence)
			fenceVerified = time.Now()
		}

		var verifying errgroup.Group
		verifying.SetLimit(maxConcurrentVerifies)
		for i := range due {
			verifying.Go(func() error {
				err := m.verifyWritten(ctx, &due[i])
				if errors.Is(err, errMalformed) {
					m.uploader.requestAudit(due[i].Slot)
				} else if errors.Is(err, bucket.ErrUnsafe) || errors.Is(err, ErrDamaged) {
					m.uploader.stop(err)
				}
				return nil // a failed read is ignored here, because the uploader reports bucket outages
			})
		}
		verifying.Wait() //nolint:errcheck // every goroutine returns nil

		m.uploader.mu.Lock()
		due, m.uploader.unverified = m.uploader.unverified, nil
		m.uploader.mu.Unlock()
	}
}

// verifyWritten reads back the header of a log object that this server has written. It returns
// [bucket.ErrUnsafe] if the bucket holds a different object under that name, and [ErrDamaged] if the object is
// missing or corrupt.
func (c *bucketClient) verifyWritten(ctx context.Context, written *logObjectHeader) error {
	found, err := c.readLogObjectHeader(ctx, written.Slot)
	switch {
	case errors.Is(err, bucket.ErrMissing):
		return c.unlessObsolete(ctx, written.Slot, newCorruptObjectError(written.Slot, errObjectLost))
	case err != nil || found == *written:
		return err
	case found == logObjectHeader{}:
		return c.unlessObsolete(ctx, written.Slot, newCorruptObjectError(written.Slot, errMalformed))
	}
	return c.unlessObsolete(ctx, written.Slot, newSplitBrainError(written.Slot))
}

// unlessObsolete returns fault, which concerns the log object in the given slot, unless a later base backup exists.
// Recovery then no longer needs the object, and cleanup may have deleted it. A late write from an old primary can
// then reuse its name.
func (c *bucketClient) unlessObsolete(ctx context.Context, slot uint64, fault error) error {
	all, err := c.listBaseBackups(ctx)
	if err != nil || all[len(all)-1].objectNumber > slot {
		return err
	}
	return fault
}

// markLogGapAfterDataLoss appends an empty object to the replication log if the uploader stopped because the
// bucket lost an object. Standbys then see the loss as a gap in the numbering. Otherwise, losing the newest
// object would look like the normal end of the log, and a standby would take over without its records.
func (u *uploader) markLogGapAfterDataLoss() {
	if !errors.Is(context.Cause(u.ctx), errObjectLost) {
		return
	}
	ctx := context.WithoutCancel(u.ctx)
	next, content := u.last.buildNextLogObject(kindData, u.author, nil)
	// This write is best effort. The uploader reports the data loss even if it fails.
	_ = u.client.createIfAbsent(ctx, stallTimeout, logObjectName(next.Slot), content)
}

// checkLogHasNoGap returns [ErrDamaged] unless the bucket contains all log objects numbered from objectNumber+1
// to last.
func (c *bucketClient) checkLogHasNoGap(ctx context.Context, objectNumber, last uint64) error {
	for after := logObjectName(objectNumber); objectNumber < last; {
		page, err := c.list(ctx, logPrefix, after, listPageSize)
		if err != nil {
			return err
		}

		for _, e := range page {
			if after = e.Name; after == logObjectName(objectNumber+1) {
				objectNumber++
			}
		}
		if objectNumber < last && (len(page) < listPageSize || after > logObjectName(objectNumber+1)) {
			return treatMissingAsCorrupt(objectNumber+1, bucket.ErrMissing)
		}
	}
	return nil
}

// readLogObjectHeader downloads only the header of a log object, without verifying the checksum. It returns the
// zero header if the object is too short, or is no log object.
func (c *bucketClient) readLogObjectHeader(ctx context.Context, objectNumber uint64) (h logObjectHeader, err error) {
	const start = len(magic) + 2 // the header follows the magic string and the 2-byte format version
	d, err := c.openDownload(ctx, logObjectName(objectNumber), int64(start+binary.Size(&h)))
	if err != nil {
		return h, err
	}
	defer d.close()

	content, err := io.ReadAll(d)
	if err != nil || int64(len(content)) != d.size || !bytes.HasPrefix(content, []byte(magic)) {
		return h, err
	}
	_, err = binary.Decode(content[start:], binary.BigEndian, &h)
	return h, err
}
