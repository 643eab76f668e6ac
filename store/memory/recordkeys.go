package memory

import (
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/internal/subbatch"
	"github.com/oncelog/oncelog/store/sequence"
)

// leaveOutKnown removes the records with known keys from a unit, and their keys. It returns how much that is. If all
// are known, it leaves the unit as it is, and the result is a duplicate.
func (s *Store) leaveOutKnown(u *store.Unit) (store.Ack, error) {
	if u.RecordKeys == nil {
		return store.Ack{}, nil
	}
	a := u.Appends[0]
	known, seen := make([]bool, a.Batch.Count), map[string]bool{}
	fresh := store.RecordKeys{AtLeast: u.RecordKeys.AtLeast}
	for i, text := range u.RecordKeys.Texts {
		_, stored := s.key(s.topics[a.Partition.Topic], u.Principal, text)
		if known[i] = stored || seen[text]; !known[i] {
			seen[text] = true
			fresh.Texts = append(fresh.Texts, text)
		}
	}
	if len(fresh.Texts) == 0 {
		return store.Ack{
			BaseOffset: -1, LastOffset: -1, NextSeq: -1, Duplicate: true,
			DuplicateRecords: a.Batch.Count, DuplicateBytes: len(a.Batch.Bytes),
		}, nil
	}
	rest, err := subbatch.Without(a.Batch, known)
	leftOut := store.Ack{DuplicateRecords: a.Batch.Count - rest.Count, DuplicateBytes: len(a.Batch.Bytes) - len(rest.Bytes)}
	a.Batch = rest
	u.Appends, u.RecordKeys = []store.Append{a}, &fresh
	return leftOut, err
}

// useRecordKeys notes where each record of a unit has been stored, and completes the answer.
func (s *Store) useRecordKeys(u *store.Unit, ack *store.Ack, leftOut store.Ack) {
	p := u.Appends[0].Partition
	t := s.topics[p.Topic]
	ack.KeyExpiresAt = fromMillis(min(s.clock+u.RecordKeys.LifetimeMs(&t.Config), sequence.Max))
	for i, text := range u.RecordKeys.Texts {
		again := *ack
		again.BaseOffset += int64(i)
		again.LastOffset, again.Duplicate = again.BaseOffset, true
		t.keys[keyOf{u.Principal, text}] = used{ofRecord: true, places: []place{{p, again}}}
	}
	ack.DuplicateRecords, ack.DuplicateBytes = leftOut.DuplicateRecords, leftOut.DuplicateBytes
}
