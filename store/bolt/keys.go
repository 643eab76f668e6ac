package bolt

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// This file decides about the idempotency key of a unit, and keyrecords.go about those of single records. Both find
// them in the index (keyindex.go).

// keyRequest is the key of a unit. It counts as used in each topic that the unit appends to.
type keyRequest struct {
	hashes   []keyHash // one for each topic
	topics   []int     // for each append, the index of its topic in hashes
	digest   sequence.Digest
	found    [][]byte // the entries in slices by topic, nil if there is none
	searched uint64   // how many flushes found covers
}

// newKeyRequest prepares the key of a unit. The caller holds mu.
func newKeyRequest(r *request) *keyRequest {
	u, k := &r.unit, &keyRequest{}
	for i := range r.parts {
		h := newKeyScope(u.Principal, r.parts[i].p.topic.ID).hash(u.Key.Text)
		at := slices.Index(k.hashes, h)
		if at < 0 {
			at = len(k.hashes)
			k.hashes = append(k.hashes, h)
		}
		k.topics = append(k.topics, at)
	}
	if k.digest = r.parts[0].attempt.Digest; len(r.parts) > 1 {
		all := sha256.New()
		for i := range r.parts {
			fmt.Fprintf(all, "%s\n%x\n", u.Appends[i].Partition.Topic, r.parts[i].attempt.Digest)
		}
		copy(k.digest[:], all.Sum(nil))
	}
	k.found = make([][]byte, len(k.hashes))
	return k
}

// search looks the key up in the slices that it has not searched yet.
func (k *keyRequest) search(s *Store) (err error) {
	k.searched, err = s.searchSlices(k.hashes, k.searched, func(i int, entry []byte) { k.found[i] = bytes.Clone(entry) })
	return err
}

// judgeKey reports whether a unit with this key has been stored before, and acknowledges it. It refuses
// the same key with another payload.
func (s *Store) judgeKey(g *group, r *request) (stored bool, err error) {
	k := r.key
	if err := k.search(s); err != nil {
		return false, err
	}
	var entries []*keyEntry // by topic; nil if none has the key
	for i, h := range k.hashes {
		v := g.keys.get(h)
		if v == nil {
			v = s.keys.inMemory(h)
		}
		if v == nil {
			v = k.found[i]
		}
		if !alive(v, s.clock, g.now) {
			continue
		}
		if entries == nil {
			entries = make([]*keyEntry, len(k.hashes))
		}
		entries[i] = &keyEntry{}
		if err := entries[i].decode(v); err != nil {
			return false, damagedKeys(err)
		}
	}
	if entries == nil {
		return false, nil
	}
	return true, s.answerRetry(r, entries)
}

// answerRetry acknowledges a unit whose key has entries in some of its topics, or refuses it if it is not the same unit.
func (s *Store) answerRetry(r *request, entries []*keyEntry) error {
	inAll := !slices.Contains(entries, nil)
	acked := make([]int, len(entries)) // number of acknowledged appends of each topic
	for i := range r.parts {
		topic := r.key.topics[i]
		e, n := entries[topic], acked[topic]
		if e == nil {
			continue
		}
		if !inAll || !r.unit.Key.AnyPayload && !r.samePayload(e) || n >= len(e.ranges) {
			at := store.Position{Partition: s.partitions[e.ranges[0].uid].name, Offset: e.ranges[0].offset}
			return r.unit.Fault("appends", i, &store.Error{
				Code: store.CodeKeyReused, Original: &at,
				Detail: fmt.Sprintf("the key was used for another payload, which is at offset %d of topic %q partition %d; use a new key for each request", at.Offset, at.Partition.Topic, at.Partition.Number),
			})
		}
		r.acks[i] = e.ack(n, s.clock)
		if uid := e.ranges[n].uid; uid != r.parts[i].p.uid {
			r.acks[i].Partition = new(s.partitions[uid].name.Number)
		}
		acked[topic]++
	}
	return nil
}

// samePayload reports whether a unit can be a retry of what was stored with its key. Of a record with a key of its
// own, it is only known that it was one record.
func (r *request) samePayload(e *keyEntry) bool {
	if u := &r.unit; e.ofRecord {
		return len(u.Appends) == 1 && u.Appends[0].Batch.Count == 1 && len(u.Positions) == 0
	}
	return e.digest == r.key.digest
}

// storeKey adds the key of a unit to the group.
func (g *group) storeKey(s *Store, r *request) {
	for topic, h := range r.key.hashes {
		e := keyEntry{at: g.now, digest: r.key.digest}
		for i := range r.parts {
			if r.key.topics[i] == topic {
				e.ttl = r.unit.Key.LifetimeMs(&r.parts[i].p.topic.Config)
				e.ranges = append(e.ranges, keyRange{r.parts[i].p.uid, r.acks[i].BaseOffset, r.unit.Appends[i].Batch.Count})
				r.acks[i].KeyExpiresAt = millis(s.clock.After(g.now, e.ttl))
			}
		}
		g.useKey(h, &e)
	}
}

// useKey adds a key to the group, with those that follow it in its entry.
func (g *group) useKey(h keyHash, e *keyEntry) {
	const usualLen = 48
	v := e.append(make([]byte, 0, usualLen+len(e.following)))
	g.keys.add(h, v)
	g.records = append(g.records, record{step: stepKey, key: h[:], value: v})
	g.bytes += int64(len(e.following))
}

// Key returns what was stored with a key; see [store.Keys].
func (s *Store) Key(_ context.Context, principal, topic, key string) (store.Partition, store.Ack, error) {
	t, err := s.lookTopic(topic)
	if err != nil {
		return store.Partition{}, store.Ack{}, err
	}
	h := newKeyScope(principal, t.ID).hash(key)
	v := s.keys.inMemory(h)
	s.mu.RUnlock()
	if v == nil {
		if _, err = s.searchSlices([]keyHash{h}, 0, func(_ int, entry []byte) { v = bytes.Clone(entry) }); err != nil {
			return store.Partition{}, store.Ack{}, err
		}
	}
	var e keyEntry
	if alive(v, s.clock, s.clock.Now()) && e.decode(v) == nil {
		s.mu.RLock()
		defer s.mu.RUnlock()
		if p := s.partitions[e.ranges[0].uid]; p != nil { // or the topic has just been deleted
			return p.name, e.ack(0, s.clock), nil
		}
	}
	return store.Partition{}, store.Ack{}, store.Errorf(store.CodeUnknownKey, "nothing has been stored in topic %q with this key, or too long ago", topic)
}
