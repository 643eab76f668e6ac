package memory

import (
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// renewIdempotencyKey renews the key of a retry in each of its topics, and updates the acknowledgements.
func (s *Store) renewIdempotencyKey(u *store.Unit, acks []store.Ack) {
	if u.Key == nil || u.Key.NoRenewal {
		return
	}

	for i := range acks {
		t := s.topics[u.Appends[i].Partition.Topic]
		acks[i].KeyExpiresAt = s.renewIfDue(t, u, u.Key.Text, u.Key.LifetimeMs(&t.Config))
	}
}

// renewRecordIdempotencyKeys renews the keys of an accepted write's duplicates. keys has all keys that the write came
// with.
func (s *Store) renewRecordIdempotencyKeys(u *store.Unit, keys *store.RecordKeys) {
	t := s.topics[u.Appends[0].Partition.Topic]
	for _, text := range keys.Texts {
		s.renewIfDue(t, u, text, keys.LifetimeMs(&t.Config))
	}
}

// renewIfDue renews a known key of a write if that is due, and returns when the key expires.
func (s *Store) renewIfDue(t *topic, u *store.Unit, text string, lifetime int64) time.Time {
	results := t.keys[idempotencyKey{u.KeyOwner(), text}].results
	if store.IsKeyDueForRenewal(results[0].ack.KeyExpiresAt.UnixMilli()-s.clock, lifetime) {
		for i := range results {
			results[i].ack.KeyExpiresAt = fromMillis(min(s.clock+lifetime, sequence.Max))
		}
	}
	return results[0].ack.KeyExpiresAt
}
