package replica

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

// This file uploads what remains in a crashed primary's write-ahead log (the journal), before the server
// discards that log and restarts as a standby. If the bucket has lost an object, the journal holds the only
// copy of some acknowledged records. It does not show which commits were acknowledged, so all are replicated.

// ensureJournalReplicated uploads the commits that a crashed primary left in its local write-ahead log but not
// in the bucket, so that the write-ahead log can be discarded. It uploads nothing if another primary has
// already taken over. On entry, f.last must be the last log object that the local database has applied.
//
// At a gap in the bucket's log, it loads a later base backup if there is one. Otherwise it returns [ErrDamaged]
// and leaves the data directory unchanged.
func (f *follower) ensureJournalReplicated(ctx context.Context, at *bolt.Attachment) error {
	rest, err := bolt.JournalGroups(f.dir)
	if err != nil || f.last.author.directory != at.Directory {
		return err
	}

	for len(rest) > 0 {
		copied, err := f.last.decodeCommitGroups()
		if err != nil {
			return err
		}
		if len(copied) > 0 {
			rest = slices.DeleteFunc(rest, func(g bolt.Group) bool { return g.Number <= copied[len(copied)-1].Number })
		}
		if len(rest) == 0 {
			break
		}

		next, err := f.getOrCreateNextLogObject(ctx, rest)
		switch {
		case err != nil:
			return f.recoverFromLaterBackup(ctx, f.last.Slot+1, err)
		case next.Kind == kindFence:
			return nil
		}
		f.last = next
	}
	return nil
}

// getOrCreateNextLogObject returns the next object of the replication log, the one after f.last. If that object
// does not exist yet, it first tries to create it from as many of the given unreplicated commit groups as fit.
func (f *follower) getOrCreateNextLogObject(ctx context.Context, groups []bolt.Group) (*logObject, error) {
	objectNumber := f.last.Slot + 1
	next, err := f.readLogObject(ctx, objectNumber, noSizeLimit)
	if errors.Is(err, bucket.ErrMissing) {
		if _, err := f.classifyMissingLogObject(ctx, objectNumber); err != nil {
			return nil, err
		}

		f.log.InfoContext(ctx, "copying the rest of the journal to the bucket", slog.Uint64("slot", objectNumber))
		count := countCommitGroupsThatFit(groups, initialPayloadLimit)
		_, content := f.last.buildNextLogObject(kindData, f.last.author, groups[:count])
		if _, err := f.writeLogObject(ctx, objectNumber, content); err != nil && !errors.Is(err, errLogObjectConflict) {
			return nil, err
		}
		next, err = f.readLogObject(ctx, objectNumber, noSizeLimit)
	}
	if err != nil {
		return next, treatMissingAsCorrupt(objectNumber, err)
	}

	if next.Previous != f.last.hash {
		return next, newCorruptObjectError(objectNumber, errBrokenChain)
	}
	return next, nil
}
