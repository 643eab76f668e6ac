package replica

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

// After a primary crashes, its newest commit groups are in its local write-ahead log (the journal), which is
// discarded when the server restarts as a follower. If the bucket has lost a log object, the journal is the
// last copy of acknowledged records. It does not record which groups were acknowledged, so this file treats all
// of them as acknowledged.

// ensureJournalReplicated returns once the local write-ahead log can be discarded: either the bucket contains
// all its commit groups, or another primary has taken over without them. If the bucket's log ends earlier, it
// uploads the remaining groups, as the crashed primary would have. On entry, f.last must be the log object at
// which the bbolt file ends.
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
		next, err := f.readOrWriteNextLogObject(ctx, rest)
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

// readOrWriteNextLogObject returns the log object that follows f.last. If the log ends at f.last, it first
// tries to create that object from as many of the commit groups as fit.
func (f *follower) readOrWriteNextLogObject(ctx context.Context, groups []bolt.Group) (*logObject, error) {
	objectNumber := f.last.Slot + 1
	next, err := f.readLogObject(ctx, objectNumber, noSizeLimit)
	if errors.Is(err, bucket.ErrMissing) {
		if _, err := f.classifyMissingLogObject(ctx, objectNumber); err != nil {
			return nil, err
		}
		f.log.InfoContext(ctx, "copying the rest of the journal to the bucket", slog.Uint64("slot", objectNumber))
		_, content := f.last.buildNextLogObject(kindData, f.last.author, groups[:countCommitGroupsThatFit(groups, initialPayloadLimit)])
		if _, err := f.writeLogObject(ctx, objectNumber, content); err != nil && !errors.Is(err, errLogObjectConflict) {
			return nil, err
		}
		next, err = f.readLogObject(ctx, objectNumber, noSizeLimit)
	}
	if err == nil && next.Previous != f.last.hash {
		err = newCorruptObjectError(objectNumber, errBrokenChain)
	}
	return next, treatMissingAsCorrupt(objectNumber, err)
}
