package bolt

import (
	"github.com/oncelog/oncelog/store/bolt/internal/keyindex"
)

// This file renews the idempotency keys of retries; see [store.IsKeyDueForRenewal]. A renewal is the key's index entry
// with a longer TTL. It takes the path of a new key, through the write-ahead log and to the standbys, and adds nothing
// to a partition.

// renewIdempotencyKey renews the key of an acknowledged retry in the topics in which that is due. entries holds the
// key's index entry in each topic.
func (s *Store) renewIdempotencyKey(g *commitGroup, r *commitRequest, entries []*keyindex.Entry) {
	if r.unit.Key.NoRenewal {
		return
	}

	for i := range r.parts {
		topic := r.key.topics[i]
		e := entries[topic]
		if s.stageRenewal(g, r.key.hashes[topic], e, r.unit.Key.LifetimeMs(&r.parts[i].p.topic.Config)) {
			r.renewsKey = true
		}
		r.acks[i].KeyExpiresAt = timeFromMillis(s.clock.After(e.At, e.TTL))
	}
}

// renewRecordIdempotencyKeys renews the keys of the records that an accepted request has dropped as duplicates.
//
// Each key gets an entry of its own. Records may share one only if they are in one batch, which their entries do not
// tell.
func (s *Store) renewRecordIdempotencyKeys(g *commitGroup, r *commitRequest) {
	k := r.perRecordIdempotency
	lifetime := r.unit.RecordKeys.LifetimeMs(&r.parts[0].p.topic.Config)

	var e keyindex.Entry
	for i, entry := range k.found {
		if entry != nil && e.Decode(entry) == nil {
			s.stageRenewal(g, k.hashes[i], &e, lifetime)
		}
	}
}

// stageRenewal renews a key and updates its entry e, if that is due, and reports whether it did.
//
// A store that cannot write still acknowledges retries. It then skips the renewal, which the next retry makes up for.
func (s *Store) stageRenewal(g *commitGroup, h keyindex.Hash, e *keyindex.Entry, lifetime int64) bool {
	renewed := *e
	if !renewed.Renew(s.clock, g.now, lifetime) || s.reserveJournalSpace(g, keyindex.HashLen) != nil {
		return false
	}

	*e = renewed
	g.stageKeyIndexEntry(h, e)
	return true
}
