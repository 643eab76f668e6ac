package replica

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

// A writer that was killed has its newest groups in its journal, which is deleted when the directory follows the log
// again. If the bucket has lost a slot, that journal is the last copy of acknowledged records. Nothing in it tells which
// groups were acknowledged, so all of them are treated as if they were.

// ensureJournalReplicated returns when the directory's journal is no longer needed: the log has all of its groups, or another
// writer has taken over without them. If the log ends before the journal does, it adds the rest, as the killed writer
// would have. It begins with f.last, the slot at which the main file ends.
//
// At a gap it fails with [ErrDamaged] and leaves the directory as it is, unless it can load a later base.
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

// readOrWriteNextLogObject returns the object after f.last. At the end of the log, it first writes one with some of the groups.
func (f *follower) readOrWriteNextLogObject(ctx context.Context, groups []bolt.Group) (*logObject, error) {
	slot := f.last.Slot + 1
	next, err := f.readLogObject(ctx, slot, noSizeLimit)
	if errors.Is(err, bucket.ErrMissing) {
		if _, err := f.classifyMissingLogObject(ctx, slot); err != nil {
			return nil, err
		}
		f.log.InfoContext(ctx, "copying the rest of the journal to the bucket", slog.Uint64("slot", slot))
		_, content := f.last.newSuccessor(kindData, f.last.author, groups[:countGroupsThatFit(groups, initialSlotBytes)])
		if _, err := f.writeLogObject(ctx, slot, content); err != nil && !errors.Is(err, errSlotTaken) {
			return nil, err
		}
		next, err = f.readLogObject(ctx, slot, noSizeLimit)
	}
	if err == nil && next.Previous != f.last.hash {
		err = newCorruptObjectError(slot, errBrokenChain)
	}
	return next, treatMissingAsCorrupt(slot, err)
}
