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
	maxUnverified  = 1000 // slots beyond that are not read back
	verifiesAtOnce = 8
)

var errLost = errors.New("the bucket has confirmed this object, and no longer has it; keep this server's data directory, which has all records")

func bothWon(slot uint64) error {
	return fmt.Errorf("the bucket is unsafe: it has let two servers write slot %d, and may lack acknowledged records; "+
		"stop all servers and keep their directories, because %w", slot, bucket.ErrUnsafe)
}

// keepVerifying ends the rounds if a slot that they have written is missing, or has another server's object.
func (u *upkeep) keepVerifying(ctx context.Context) {
	fence, fenceVerified := u.Server.last.head, time.Time{}
	// Each slot waits for one turn, so that a write that has won beside it has arrived.
	for due := []head(nil); sleep(ctx, lookEvery) == nil; {
		if time.Since(fenceVerified) >= heartbeat {
			due, fenceVerified = append(due, fence), time.Now()
		}
		var verifying errgroup.Group
		verifying.SetLimit(verifiesAtOnce)
		for i := range due {
			verifying.Go(func() error {
				if err := u.verifyWritten(ctx, &due[i]); errors.Is(err, bucket.ErrUnsafe) || errors.Is(err, ErrDamaged) {
					u.rounds.stop(err)
				}
				return nil // the rounds report an outage
			})
		}
		verifying.Wait() //nolint:errcheck // none fails
		u.rounds.mu.Lock()
		due, u.rounds.unverified = u.rounds.unverified, nil
		u.rounds.mu.Unlock()
	}
}

// verifyWritten fails with [bucket.ErrUnsafe] if a slot that this server has written has another object, and with
// [ErrDamaged] if it has none.
func (r *remote) verifyWritten(ctx context.Context, written *head) error {
	found, err := r.readHead(ctx, written.Slot)
	missing := errors.Is(err, bucket.ErrMissing)
	if !missing && (err != nil || found == *written) {
		return err
	}
	// The slot may have been cleaned up, and a late write may have filled it again. Then a base lies beyond it, and nobody
	// reads it any more.
	switch all, err := r.bases(ctx); {
	case err != nil || all[len(all)-1].slot > written.Slot:
		return err
	case missing:
		return damaged(written.Slot, errLost)
	}
	return bothWon(written.Slot)
}

// exposeGap adds an empty slot if the rounds have ended because one was lost. If the lost slot was the last, a standby
// would otherwise take it for the end of the log, and go on without its records.
func (r *rounds) exposeGap() {
	if !errors.Is(context.Cause(r.life), errLost) {
		return
	}
	ctx := context.WithoutCancel(r.life)
	next, content := r.last.next(kindData, r.author, nil)
	_ = r.remote.create(ctx, attemptTime, slotName(next.Slot), content) // the loss is reported in any case
}

// checkNoGap fails with [ErrDamaged] unless the log has all slots after one, up to last.
func (r *remote) checkNoGap(ctx context.Context, slot, last uint64) error {
	for after := slotName(slot); slot < last; {
		page, err := r.list(ctx, logPrefix, after, pageSize)
		if err != nil {
			return err
		}
		for _, e := range page {
			if after = e.Name; after == slotName(slot+1) {
				slot++
			}
		}
		if slot < last && (len(page) < pageSize || after > slotName(slot+1)) {
			return missingIsDamage(slot+1, bucket.ErrMissing)
		}
	}
	return nil
}

// readHead fetches only the head of a slot's object, and does not check it. It is zero if the object is too short.
func (r *remote) readHead(ctx context.Context, slot uint64) (h head, err error) {
	const start = len(magic) + 2 // after the format
	d, err := r.download(ctx, slotName(slot), int64(start+binary.Size(&h)))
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
