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
// the loss and does not prevent it.

const (
	maxUnverified  = 1000 // slots beyond that are not read back
	verifiesAtOnce = 8
)

func bothWon(slot uint64) error {
	return fmt.Errorf("the bucket is unsafe: it has let two servers write slot %d, and may lack acknowledged records; "+
		"stop all servers and keep their directories, because %w", slot, bucket.ErrUnsafe)
}

// keepVerifying ends the rounds if a slot that they have written has another server's object.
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
				if err := u.verifyWritten(ctx, &due[i]); errors.Is(err, bucket.ErrUnsafe) {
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

// verifyWritten fails with [bucket.ErrUnsafe] if a slot that this server has written has another object.
func (r *remote) verifyWritten(ctx context.Context, written *head) error {
	found, err := r.readHead(ctx, written.Slot)
	switch {
	case errors.Is(err, bucket.ErrMissing): // cleaned up
		return nil
	case err != nil || found == *written:
		return err
	}
	// A late write can fill a slot that was cleaned up. Then a base lies beyond it, and nobody reads it any more.
	all, err := r.bases(ctx)
	if err != nil || all[len(all)-1].slot > written.Slot {
		return err
	}
	return bothWon(written.Slot)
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
