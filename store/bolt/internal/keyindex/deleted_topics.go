package keyindex

import (
	"context"
	"maps"
	"math"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// This file frees the space of deleted topics' keys, which could otherwise stay for years.
//
// Such keys are spread over the sorted runs, and a run can only be rewritten as a whole. That is worth its cost only if
// they are a good part of the run, which a sample tells. Hashes are random, so a run's first keys are a random sample.
// Nothing has to be stored for this, and the work continues after a restart.

const (
	// sampleSize is the number of keys in a sample.
	sampleSize = 256
	// rewriteRatio bounds both the waste and the work. A sorted run is rewritten once one in this many of its keys
	// belongs to a deleted topic.
	rewriteRatio = 8
)

// Deletions tells an [Index] which partitions have been deleted. It must leave out a deletion that the bbolt file does
// not have yet, because a store that continues from that file alone still needs the partition's keys.
//
// The index never calls these methods within a bbolt transaction.
type Deletions interface {
	// Count returns a number that changes whenever a partition is deleted, and is 0 if none ever was.
	Count() uint64
	// Among returns those of the partitions that are deleted.
	Among(uids []uint64) map[uint64]bool
}

// keyCounts maps the unique IDs of partitions to their numbers of keys.
type keyCounts map[uint64]int

// add counts the key that has an entry. It skips a malformed entry, which [Index.Check] reports.
func (c keyCounts) add(entry []byte) {
	if uid, ok := partitionOf(entry); ok {
		c[uid]++
	}
}

// partitionOf returns the first partition that an entry refers to. Any others belong to the same topic.
func partitionOf(entry []byte) (uid uint64, ok bool) {
	var e Entry
	if e.Decode(entry) != nil {
		return 0, false
	}
	return e.Ranges[0].UID, true
}

func (c keyCounts) deletedPartitions(d Deletions) map[uint64]bool {
	return d.Among(slices.Collect(maps.Keys(c)))
}

// deletedShare returns the fraction of the keys whose partitions are deleted.
func (c keyCounts) deletedShare(d Deletions) float64 {
	isDeleted := c.deletedPartitions(d)

	all, deleted := 0, 0
	for uid, keys := range c {
		all += keys
		if isDeleted[uid] {
			deleted += keys
		}
	}
	return float64(deleted) / float64(max(all, 1))
}

// A deletionEstimate says how much of a sorted run belongs to deleted topics.
type deletionEstimate struct {
	sample    keyCounts // nil until it is first needed
	share     float64
	deletions uint64 // [Deletions.Count] when share was computed
}

// rewriteRunOfDeletedTopics rewrites the sorted run that has the greatest share of deleted topics' keys, without them.
// It returns false if no run is worth that, or if the attempt has failed.
//
// Unlike a merge, it runs in a store that is full, because it frees more space than it takes.
func (ix *Index) rewriteRunOfDeletedTopics(ctx context.Context) bool {
	// During a backup, the old run would stay beside the new one.
	if ix.env.Deletions == nil || ix.deletionsPaused() || ix.now.Load() < ix.merger.notBefore {
		return false
	}

	run := ix.findRunOfDeletedTopics(ctx)
	if run == nil {
		return false
	}

	m := &mergePlan{inputs: []*sortedRun{run}, bytes: run.bytes, depth: run.prefix.depth}
	counts, err := ix.countKeys(run, math.MaxInt)
	if err != nil {
		ix.handleMergeError(ctx, m.inputs, err)
		return false
	}

	m.deletedPartitions = counts.deletedPartitions(ix.env.Deletions)
	return ix.merge(ctx, m)
}

// findRunOfDeletedTopics returns the sorted run that gains most from being rewritten, or nil if none gains enough.
func (ix *Index) findRunOfDeletedTopics(ctx context.Context) (best *sortedRun) {
	deletions := ix.env.Deletions.Count()
	for _, run := range ix.trie.Load().all {
		if run.unreadable || ctx.Err() != nil {
			continue
		}
		if err := ix.updateDeletionEstimate(run, deletions); err != nil {
			ix.handleMergeError(ctx, []*sortedRun{run}, err)
			continue
		}

		isWorthRewriting := run.deleted.share*rewriteRatio >= 1
		if isWorthRewriting && (best == nil || run.deleted.share > best.deleted.share) {
			best = run
		}
	}
	return best
}

func (ix *Index) updateDeletionEstimate(run *sortedRun, deletions uint64) error {
	estimate := &run.deleted
	if estimate.deletions == deletions {
		return nil
	}

	if estimate.sample == nil {
		sample, err := ix.countKeys(run, sampleSize)
		if err != nil {
			return err
		}
		estimate.sample = sample
	}

	estimate.share, estimate.deletions = estimate.sample.deletedShare(ix.env.Deletions), deletions
	return nil
}

// countKeys reads the first keys of a sorted run, up to a limit.
func (ix *Index) countKeys(run *sortedRun, limit int) (keyCounts, error) {
	counts := keyCounts{}
	err := ix.env.View(func(tx *bbolt.Tx) error {
		c := sortedRunCursor{rows: row.InKeys.Cursor(tx)}
		err := c.seek(run, new(Hash))
		for n := 0; n < limit && err == nil && c.entry != nil; n++ {
			counts.add(c.entry)
			err = c.next()
		}
		return err
	})
	return counts, err
}

// NoticeDeletions makes the memtable [Index.Stale] if it holds many keys of deleted topics. Only a flush removes their
// rows, and an idle store might never have one. It needs the same access as Add.
func (ix *Index) NoticeDeletions() {
	deletions := ix.env.Deletions.Count()
	if deletions == ix.noticedDeletions {
		return
	}
	ix.noticedDeletions = deletions

	deletedBytes := ix.memtable.sample().deletedShare(ix.env.Deletions) * float64(ix.memtable.bytes)
	ix.memtable.hasManyDeletedKeys = deletedBytes*rewriteRatio >= float64(ix.env.FlushBytes)
}

// sample counts keys at even distances in the order of their arrival.
func (t *Table) sample() keyCounts {
	counts := keyCounts{}
	for i := 0; i < len(t.keys); i += len(t.keys)/sampleSize + 1 {
		counts.add(t.appendEncodedEntry(nil, t.keys[i]))
	}
	return counts
}
