package memory

import (
	"context"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// keyOf names an idempotency key of a topic. The same text of another principal is another key.
type keyOf struct{ principal, text string }

// used is what was stored with a key in a topic.
type used struct {
	payload  sequence.Digest
	places   []place // of the appends to the topic
	ofRecord bool    // the key is that of one record of a batch, and has no payload
}

// place is where an append went, and what a repeat hears.
type place struct {
	partition store.Partition
	ack       store.Ack
}

// key finds what was stored with a key, unless it has expired.
func (s *Store) key(t *topic, principal, text string) (used, bool) {
	k, ok := t.keys[keyOf{principal, text}]
	return k, ok && s.clock < k.places[0].ack.KeyExpiresAt.UnixMilli()
}

// payload stands for all that a unit wants to store. Which partitions it names does not count.
func (s *Store) payload(u *store.Unit) sequence.Digest {
	var parts []any
	for i := range u.Appends {
		parts = append(parts, u.Appends[i].Partition.Topic, s.attempt(u, i).Digest)
	}
	return digest(parts...)
}

// samePayload reports whether a unit can be a repeat of what was stored with its key.
func (s *Store) samePayload(k *used, u *store.Unit) bool {
	if k.ofRecord {
		return len(u.Appends) == 1 && u.Appends[0].Batch.Count == 1 && len(u.Positions) == 0
	}
	return k.payload == s.payload(u)
}

// repeatedKey gives the answers to a unit whose key has been used for the same payload, in all
// topics that it appends to.
func (s *Store) repeatedKey(u *store.Unit) ([]store.Ack, error) {
	var first *place // that the key has stored
	part := 0        // the append that finds it
	var acks []store.Ack
	met := map[string]int{} // appends to each topic
	same := true
	for i := range u.Appends {
		name := u.Appends[i].Partition.Topic
		k, ok := s.key(s.topics[name], u.Principal, u.Key.Text)
		n := met[name]
		met[name]++
		if ok && first == nil {
			first, part = &k.places[0], i
		}
		if !ok || n >= len(k.places) || !u.Key.AnyPayload && !s.samePayload(&k, u) {
			same = false
			continue
		}
		ack := k.places[n].ack
		if number := k.places[n].partition.Number; number != u.Appends[i].Partition.Number {
			ack.Partition = &number
		}
		acks = append(acks, ack)
	}
	if first == nil || same {
		return acks, nil
	}
	return nil, u.Fault("appends", part, &store.Error{
		Code: store.CodeKeyReused, Detail: "the key was used for something else",
		Original: &store.Position{Partition: first.partition, Offset: first.ack.BaseOffset},
	})
}

// useKey notes what a unit has stored with its key, in each topic for as long as that says.
func (s *Store) useKey(u *store.Unit, acks []store.Ack) {
	if u.Key == nil {
		return
	}
	entries := map[*topic]used{}
	for i := range u.Appends {
		t := s.topics[u.Appends[i].Partition.Topic]
		acks[i].KeyExpiresAt = fromMillis(min(s.clock+u.Key.LifetimeMs(&t.Config), sequence.Max))
		again := acks[i]
		again.Duplicate = true
		entries[t] = used{payload: s.payload(u), places: append(entries[t].places, place{u.Appends[i].Partition, again})}
	}
	for t, entry := range entries {
		t.keys[keyOf{u.Principal, u.Key.Text}] = entry
	}
}

// Key says what a repeat would hear.
func (s *Store) Key(ctx context.Context, principal, name, text string) (store.Partition, store.Ack, error) {
	if err := s.enter(ctx); err != nil {
		return store.Partition{}, store.Ack{}, err
	}
	defer s.leave()
	t, err := s.topic(name)
	if err != nil {
		return store.Partition{}, store.Ack{}, err
	}
	k, ok := s.key(t, principal, text)
	if !ok {
		return store.Partition{}, store.Ack{}, store.Errorf(store.CodeUnknownKey, "topic %q knows no such key", name)
	}
	return k.places[0].partition, k.places[0].ack, nil
}
