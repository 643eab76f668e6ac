package bolt

import (
	"slices"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/internal/subbatch"
)

// recordKeys are the idempotency keys of the records of a unit's only append.
type recordKeys struct {
	scope    keyScope
	batchLen int // before records are left out
	hashes   []keyHash
	known    []bool // which records are left out
	searched uint64 // how many flushes known covers
}

// keysPerEntry is how many keys of records share an entry at most, so that it fits into a row.
const keysPerEntry = keyRowLen/hashLen - 4

// prepare does all that needs no committer: it hashes the keys, and finds those that an earlier record of the batch or a
// slice has.
func (k *recordKeys) prepare(s *Store, texts []string) error {
	k.hashes, k.known = make([]keyHash, len(texts)), make([]bool, len(texts))
	seen := newHashSet(len(texts))
	for i, text := range texts {
		k.hashes[i] = k.scope.hash(text)
		_, first := seen.add(&k.hashes[i])
		k.known[i] = !first
	}
	return k.search(s)
}

// search looks the keys up in the slices that it has not searched yet.
func (k *recordKeys) search(s *Store) (err error) {
	k.searched, err = s.searchSlices(k.hashes, k.searched, func(i int, _ []byte) { k.known[i] = true })
	return err
}

// judgeRecords leaves the records with known keys out of a unit. It reports whether that is all of them, and then
// acknowledges the unit.
func (s *Store) judgeRecords(g *group, r *request) (stored bool, err error) {
	k, a, ack := r.recordKeys, r.unit.Appends[0], &r.acks[0]
	if err := k.search(s); err != nil {
		return false, err
	}
	for i, h := range k.hashes {
		if k.known[i] = k.known[i] || g.keys.has(h) || alive(s.keys.inMemory(h), s.clock, g.now); k.known[i] {
			ack.DuplicateRecords++
		}
	}
	switch ack.DuplicateRecords {
	case 0:
		return false, nil
	case a.Batch.Count:
		*ack = store.Ack{
			BaseOffset: -1, LastOffset: -1, NextSeq: -1, Duplicate: true,
			DuplicateRecords: a.Batch.Count, DuplicateBytes: len(a.Batch.Bytes),
		}
		return true, nil
	}
	a.Batch, err = subbatch.Without(a.Batch, k.known)
	r.unit.Appends = []store.Append{a} // the old list is the caller's
	return false, err
}

// storeRecordKeys adds the keys of the records that are stored to the group, and completes the answer.
func (g *group) storeRecordKeys(s *Store, r *request) {
	k, p, ack := r.recordKeys, r.parts[0].p, &r.acks[0]
	fresh := make([]byte, 0, len(k.hashes)*hashLen)
	for i := range k.hashes {
		if !k.known[i] {
			fresh = append(fresh, k.hashes[i][:]...)
		}
	}
	e := keyEntry{
		at: g.now, ttl: r.unit.RecordKeys.LifetimeMs(&p.topic.Config), ofRecord: true,
		ranges: []keyRange{{p.uid, ack.BaseOffset, 1}},
	}
	for some := range slices.Chunk(fresh, keysPerEntry*hashLen) {
		e.following = some[hashLen:]
		g.useKey(keyHash(some), &e)
		e.ranges[0].offset += keysPerEntry
	}
	ack.KeyExpiresAt = millis(s.clock.After(g.now, e.ttl))
	ack.DuplicateRecords = int32(len(k.hashes) - len(fresh)/hashLen)
	ack.DuplicateBytes = k.batchLen - len(r.unit.Appends[0].Batch.Bytes)
}
