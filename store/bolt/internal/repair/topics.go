package repair

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/layout"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// listPartitions finds the partitions of all topics, and gives a topic to each partition that has lost its own.
func (r *rebuild) listPartitions() error {
	var deletedTopics [][]byte
	for name, sealed := range r.out.rows(row.InTopics, nil, nil) {
		var topic layout.Topic
		if err := row.DecodeSealed(name, sealed, &topic); err != nil {
			return err
		}

		// After a lost write, a page can still list a topic or a partition that has been deleted since.
		if r.mayHaveRows(row.InPartitions, topic.UIDs[0]) || r.mayHaveRows(row.InSegments, topic.UIDs[0]) {
			r.addPartitions(string(name), &topic)
		} else {
			r.report.warn("topic %q is left out: none of its data exists, so it had probably been deleted", name)
			deletedTopics = append(deletedTopics, name)
		}
	}
	if err := r.out.delete(row.InTopics, deletedTopics...); err != nil {
		return err
	}

	for _, uid := range r.orphanedUIDs(row.InPartitions) {
		if !r.mayHaveRows(row.InSegments, uid) {
			continue
		}
		if err := r.recoverTopic(uid); err != nil {
			return err
		}
	}
	slices.SortFunc(r.partitions, func(a, b *partition) int { return cmp.Compare(a.uid, b.uid) })
	return nil
}

func (r *rebuild) mayHaveRows(b row.Bucket, uid uint64) bool {
	return r.lostRows[b] || r.out.hasRowsOf(b, uid)
}

func (r *rebuild) addPartitions(name string, topic *layout.Topic) {
	for number, uid := range topic.UIDs {
		r.byUID[uid] = &partition{
			rebuild:      r,
			uid:          uid,
			name:         store.Partition{Topic: name, Number: number},
			segmentBytes: topic.Config.SegmentBytes,
		}
		r.partitions = append(r.partitions, r.byUID[uid])
	}
}

// recoverTopic creates a topic without retention for one partition.
func (r *rebuild) recoverTopic(uid uint64) error {
	name := fmt.Sprintf("recovered-%d", uid)
	for n := 2; r.out.buckets[row.InTopics].Get([]byte(name)) != nil; n++ {
		name = fmt.Sprintf("recovered-%d-%d", uid, n)
	}
	topic := layout.Topic{
		ID:        fmt.Sprintf("%016x", rand.Uint64()),
		UIDs:      []uint64{uid},
		Config:    store.DefaultConfig(),
		Version:   1,
		CreatedAt: time.Now().UnixMilli(),
	}
	topic.Config.RetentionMs, topic.Config.RetentionBytes = store.Keep, store.Keep

	r.addPartitions(name, &topic)
	r.report.RecoveredTopics = append(r.report.RecoveredTopics, name)
	r.report.warn("a partition has lost its topic, and is now the topic %q, without retention", name)

	// Keys and settings are bound to the lost topic's ID.
	r.lostRows[row.InKeys] = true
	if err := r.deleteDangling(row.InSettings, uid, func(_, _ []byte) bool { return true }); err != nil {
		return err
	}
	return r.out.put(row.InTopics, []byte(name), row.Encode(topic))
}

// orphanedUIDs returns the uids that have rows in a bucket, but no topic.
func (r *rebuild) orphanedUIDs(b row.Bucket) (uids []uint64) {
	c := r.out.buckets[b].Cursor()
	for k, _ := c.First(); k != nil; k, _ = c.Seek(row.UIDKey(row.UIDOf(k) + 1)) {
		if r.byUID[row.UIDOf(k)] == nil {
			uids = append(uids, row.UIDOf(k))
		}
		r.out.countRead(boltfile.PageSize)
	}
	return uids
}

// deleteOrphanedRows deletes the rest of the topics that the log has deleted.
func (r *rebuild) deleteOrphanedRows() error {
	for _, b := range append([]row.Bucket{row.InPartitions, row.InSettings}, layout.PartitionBuckets...) {
		for _, uid := range r.orphanedUIDs(b) {
			if err := r.out.deleteRange(b, row.UIDKey(uid), row.UIDKey(uid+1)); err != nil {
				return err
			}
		}
	}
	return nil
}
