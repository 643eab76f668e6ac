package repair

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/keyindex"
	"github.com/oncelog/oncelog/store/bolt/internal/layout"
	"github.com/oncelog/oncelog/store/bolt/internal/producers"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/wal"
)

// replayLog writes the rows and events of the write-ahead log to the new file. It comes before the partitions are
// repaired, because the log may replace a lost row, or make a producer's state certain again. What the engine derives
// from an entry, such as the totals of a segment or the rows that a trim deletes, is computed by the later steps.
func (r *rebuild) replayLog() error {
	return eachEntry(r.source.log.replayable, func(entry *wal.Entry) error {
		r.latest = max(r.latest, entry.At)

		switch entry.Type {
		case wal.TypeEvent:
			return r.addEvent(entry.UID, &entry.Event)
		case wal.TypeKey:
			added := keyindex.NextRecentRow(r.out.tx, keyindex.Hash(entry.Key), entry.Value)
			return r.out.put(added.Bucket, added.Key, added.Value)
		case wal.TypePut:
			return r.out.put(entry.Bucket, entry.Key, entry.Value)
		case wal.TypeDelete:
			return r.replayDeletion(entry.Bucket, entry.Key)
		default:
			return nil // a snapshot holds nothing that the history lacks
		}
	})
}

func (r *rebuild) replayDeletion(b row.Bucket, key []byte) error {
	switch b {
	case row.InTopics:
		return r.deleteTopic(key)
	case row.InSnapshots:
		return r.hideSnapshot(key)
	default:
		return r.out.delete(b, key)
	}
}

func (r *rebuild) deleteTopic(name []byte) error {
	var topic layout.Topic
	found, err := row.Read(r.out.buckets[row.InTopics], name, &topic)
	if err != nil {
		return err
	}
	if !found {
		r.report.warn("the deleted topic %q may be among the recovered topics: %s", name, repeatDeletions)
	}

	var partitionKeys [][]byte
	for _, uid := range topic.UIDs {
		partitionKeys = append(partitionKeys, row.UIDKey(uid))
	}
	if err := r.out.delete(row.InPartitions, partitionKeys...); err != nil {
		return err
	}
	return r.out.delete(row.InTopics, name)
}

func (r *rebuild) hideSnapshot(key []byte) error {
	var meta producers.Meta
	if found, err := row.Read(r.out.buckets[row.InSnapshots], key, &meta); err != nil || !found {
		return err
	}
	meta.Reason = ""
	return r.out.put(row.InSnapshots, key, row.Encode(meta))
}

// reportLostLog reports the end of the log as lost, with what its intact frames held.
func (r *rebuild) reportLostLog() error {
	if len(r.source.log.problems) == 0 {
		return nil
	}
	r.report.warn("%s: the newest changes may be lost, also in topics that are not listed, and new records reuse "+
		"their offsets; %s", strings.Join(r.source.log.problems, "; "), repeatDeletions)

	lost := strandedChanges{ranges: map[uint64]*LostRecords{}, removals: map[string]bool{}}
	for _, p := range r.partitions {
		lost.ranges[p.uid] = &LostRecords{Partition: p.name, From: p.end}
	}
	if err := eachEntry(r.source.log.stranded, lost.add); err != nil {
		return err
	}

	for _, uid := range slices.Sorted(maps.Keys(lost.ranges)) {
		if offsets := lost.ranges[uid]; offsets.To > offsets.From {
			r.report.Lost = append(r.report.Lost, *offsets)
		}
	}
	for _, removal := range slices.Sorted(maps.Keys(lost.removals)) {
		r.report.warn("the lost part of the journal had %s", removal)
	}
	return nil
}

// strandedChanges sums up the entries that cannot be replayed.
type strandedChanges struct {
	ranges   map[uint64]*LostRecords // by uid; empty for a partition without such records
	removals map[string]bool
}

func (c *strandedChanges) add(entry *wal.Entry) error {
	switch {
	case entry.Type == wal.TypeEvent && c.ranges[entry.UID] != nil:
		c.ranges[entry.UID].To = entry.NextOffset()
	case entry.Bucket == row.InTopics && entry.Type == wal.TypeDelete:
		c.removals[fmt.Sprintf("the deletion of topic %q", entry.Key)] = true
	case entry.Bucket == row.InTopics:
		return c.addTopic(string(entry.Key), entry.Value)
	case entry.Bucket == row.InErased || entry.Bucket == row.InPartitions:
		if known := c.ranges[row.UIDOf(entry.Key)]; known != nil && known.From > 0 {
			c.removals[fmt.Sprintf("an erasure or a trim in topic %q", known.Partition.Topic)] = true
		}
	}
	return nil
}

func (c *strandedChanges) addTopic(name string, value []byte) error {
	var topic layout.Topic
	err := row.Decode(value, &topic)
	for number, uid := range topic.UIDs {
		if c.ranges[uid] == nil {
			c.ranges[uid] = &LostRecords{Partition: store.Partition{Topic: name, Number: number}}
		}
	}
	return err
}
