package kafka

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// name is a named producer: the offsets of a consumer group. Their metadata contain its epoch, and
// its state in each partition. Only transactions with the name of the group as their id change them,
// together with the records. So a claim sees all records of the previous holder, who can then store
// nothing more.
type name struct {
	Name    string
	ID      int64
	Epoch   int64
	Owner   string
	Deleted bool  `json:",omitzero"`
	SavedAt int64 // in milliseconds since 1970
	states  map[store.Partition]sequence.State
}

// place is the metadata of the offset for a partition.
type place struct {
	ID      int64
	TopicID string // another topic with the same name does not count
	State   []byte
}

// The id of a named producer starts with a bit that other ids do not have. Then comes the start of
// the hash of the name, which tells the consumer group, and a number that each deletion raises.
const (
	namedMarker  = 1 << 51
	nameBits     = 35
	deletionBits = 16

	namePrefix = "oncelog-name-"
)

func isNamed(id int64) bool { return id/namedMarker == 1 }

func namedID(name string) int64 {
	sum := sha256.Sum256([]byte(name))
	return namedMarker | int64(binary.BigEndian.Uint64(sum[:])>>(64-nameBits))<<deletionBits
}

func nameGroup(id int64) string { return fmt.Sprintf("%s%x", namePrefix, id>>deletionBits) }

// loadName returns the named producer in the group of an id.
func (s *Store) loadName(ctx context.Context, id int64) (n name, err error) {
	offsets, err := s.offsets(ctx, nameGroup(id), "")
	if home, ok := offsets.Lookup(homeTopic(offsets), 0); ok && err == nil {
		err = json.Unmarshal([]byte(home.Metadata), &n)
	}
	if err == nil && (n.ID == 0 || n.Deleted) {
		err = unknownName()
	}
	n.states = map[store.Partition]sequence.State{}
	for _, o := range offsets.Sorted() {
		if err != nil || o.Topic == offsetsTopic || o.Topic == settingsTopic {
			continue
		}
		var at place
		if err = json.Unmarshal([]byte(o.Metadata), &at); err != nil || at.ID != n.ID {
			continue
		}
		t, missing := s.topic(ctx, o.Topic, time.Second)
		if missing == nil && t.ID != at.TopicID { // which of them is the old one?
			t, missing = s.topic(ctx, o.Topic, 0)
		}
		if missing == nil && t.ID == at.TopicID {
			n.states[store.Partition{Topic: o.Topic, Number: int(o.Partition)}], _, err = sequence.DecodeState(at.State)
		} else if store.CodeOf(missing) != store.CodeUnknownTopic {
			err = missing // nil for another topic with this name
		}
	}
	return n, err
}

func unknownName() error {
	return store.Errorf(store.CodeUnknownProducerID, "there is no producer with this name; PUT /producers/NAME creates it")
}

// mayUseName returns the named producer with an id, if it belongs to the principal.
func (s *Store) mayUseName(ctx context.Context, id int64, principal string) (name, error) {
	n, err := s.loadName(ctx, id)
	if err == nil && n.ID != id {
		err = unknownName()
	}
	if err == nil && n.Owner != principal {
		err = store.NotOwner(id)
	}
	return n, err
}

func (n *name) describe() store.NamedProducer {
	out := store.NamedProducer{Name: n.Name, Owner: n.Owner, ID: n.ID, Epoch: n.Epoch}
	for p, state := range n.states {
		out.States = append(out.States, store.StateOf(p, n.ID, &state, time.Time{}))
	}
	sortStates(out.States)
	return out
}

// saveName saves the state of a named producer in some partitions; for none, and once a day, the whole
// state. Kafka forgets what was not saved for offsets.retention.minutes.
func (t *transaction) saveName(ctx context.Context, n *name, changed ...store.Partition) error {
	if now := time.Now().UnixMilli(); len(changed) == 0 || now-n.SavedAt > saveAgain.Milliseconds() {
		n.SavedAt, changed = now, slices.Collect(maps.Keys(n.states))
	}
	var offsets []groupOffset
	for _, p := range changed {
		of, err := t.find(ctx, p, time.Minute)
		if err != nil {
			return err
		}
		state := n.states[p]
		encoded, err := state.AppendBinary(nil)
		if err != nil {
			return err
		}
		offsets = append(offsets, groupOffset{of: p, metadata: place{n.ID, of.ID, encoded}})
	}
	// The name itself must expire last: a new producer with its id would take over the states that are left.
	return t.saveAtHome(ctx, n, offsets)
}

// homeTopic returns the topic under whose first partition a group has the name itself. Kafka takes offsets only for topics
// that exist, and deletes them with the topic. So that is offsetsTopic, or settingsTopic where offsetsTopic is hidden.
func homeTopic(offsets kadm.OffsetResponses) string {
	if _, ok := offsets.Lookup(settingsTopic, 0); ok {
		return settingsTopic
	}
	return offsetsTopic
}

// saveAtHome saves a name that the transaction has read, together with some of its states.
func (t *transaction) saveAtHome(ctx context.Context, n *name, states []groupOffset) error {
	home := groupOffset{of: store.Partition{Topic: homeTopic(t.read[0].offsets)}, metadata: n}
	err := t.save(ctx, t.id, append(states, home)...)
	if noSuchTopic(err) && noSuchTopic(t.save(ctx, t.id, home)) { // and not the topic of a state
		if _, err := t.ensureSettingsTopic(ownUse(ctx)); err != nil {
			return err
		}
		home.of.Topic = settingsTopic
		return t.save(ctx, t.id, append(states, home)...)
	}
	return err
}

// ClaimName raises the epoch of a named producer.
func (s *Store) ClaimName(ctx context.Context, text, principal string) (out store.NamedProducer, created bool, err error) {
	if err := store.CheckName("/name", text); err != nil {
		return out, false, err
	}
	if _, err := s.claimable(ctx, text, principal); err != nil { // see transaction
		return out, false, err
	}
	err = s.transaction(ctx, store.Behalf(ctx), nameGroup(namedID(text)), func(ctx context.Context, t *transaction) error {
		n, err := s.claimable(ctx, text, principal)
		if err != nil {
			return err
		}
		n.Epoch++
		out, created = n.describe(), n.Epoch == 0
		return t.saveName(ctx, &n)
	})
	return out, created, err
}

// claimable returns a named producer if the principal may claim it. A new one has epoch -1.
func (s *Store) claimable(ctx context.Context, text, principal string) (name, error) {
	id := namedID(text)
	n, err := s.loadName(ctx, id)
	if store.CodeOf(err) == store.CodeUnknownProducerID {
		return name{Name: text, ID: max(id, n.ID+1), Epoch: -1, Owner: principal}, nil
	}
	if n.Owner == "" { // from before there was access control
		n.Owner = principal
	}
	if err == nil && (n.Name != text || n.Owner != principal) {
		err = store.Errorf(store.CodeForbidden, "the name %q belongs to another caller; use a token with the name that claimed it, or choose another producer name", text)
	}
	return n, err
}

// Name describes a named producer.
func (s *Store) Name(ctx context.Context, text string) (store.NamedProducer, error) {
	n, err := s.loadName(ctx, namedID(text))
	if err == nil && n.Name != text { // the start of the hash is the same
		err = unknownName()
	}
	return n.describe(), err
}

// NameOf returns the name of a producer id, "" if it has none or the cluster does not answer.
func (s *Store) NameOf(id int64) string {
	if !isNamed(id) {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if n, err := s.loadName(ctx, id); err == nil && n.ID == id {
		return n.Name
	}
	return ""
}

// DeleteName deletes a name.
func (s *Store) DeleteName(ctx context.Context, text, owner string) error {
	return s.transaction(ctx, store.Behalf(ctx), nameGroup(namedID(text)), func(ctx context.Context, t *transaction) error {
		n, err := s.Name(ctx, text)
		if err := cmp.Or(err, store.SameOwner(text, n.Owner, owner)); err != nil {
			return err
		}
		return t.saveName(ctx, &name{Name: text, ID: n.ID, Deleted: true})
	})
}

// appendByName stores the appends of a named producer.
func (s *Store) appendByName(ctx context.Context, u *store.Unit) (acks []store.Ack, err error) {
	id := u.Appends[0].Producer.ID
	topics, err := s.admitAll(ctx, u)
	if err == nil {
		err = s.MayUse(ctx, id, u.Principal) // see transaction
	}
	if err != nil {
		return nil, err
	}
	err = s.transaction(ctx, u, nameGroup(id), func(ctx context.Context, t *transaction) error {
		n, err := s.mayUseName(ctx, id, u.Principal)
		if err != nil {
			return err
		}
		acks = nil
		stored := 0
		for i := range u.Appends {
			state, at := n.states[u.Appends[i].Partition], n.attempt(&u.Appends[i])
			v, err := s.check(ctx, &state, at, &u.Appends[i])
			if err != nil {
				return err
			}
			switch v.Kind {
			case sequence.Append:
				acks = append(acks, store.Ack{})
			case sequence.Duplicate, sequence.Forgotten:
				acks = append(acks, store.DuplicateAck(v, at))
				stored++
			default:
				return u.Fault("appends", i, store.Refusal(&state, v, at))
			}
		}
		if stored == len(acks) {
			return nil
		}
		if i := slices.IndexFunc(acks, func(a store.Ack) bool { return a.Duplicate }); i >= 0 {
			return u.Fault("appends", i, store.Torn(&u.Appends[i]))
		}
		if acks, err = t.append(ctx, u, topics, time.Now()); err != nil {
			return err
		}
		var changed []store.Partition
		for i, ack := range acks {
			a := &u.Appends[i]
			state := n.states[a.Partition]
			n.states[a.Partition] = state.Apply(n.attempt(a), ack.BaseOffset, ack.AppendedAt.UnixMilli())
			changed = append(changed, a.Partition)
		}
		return t.saveName(ctx, &n, changed...)
	})
	return acks, err
}

// check applies the append rule, for which the same JSON in other bytes is a duplicate, too.
func (s *Store) check(ctx context.Context, state *sequence.State, at sequence.Attempt, a *store.Append) (sequence.Verdict, error) {
	v := sequence.Check(state, at)
	if v.Kind != sequence.Reused {
		return v, nil
	}
	same, err := s.rewritten(ctx, a, a.Partition.Number, v.Original.BaseOffset)
	if same {
		v.Kind = sequence.Duplicate
	}
	return v, err
}

func (n *name) attempt(a *store.Append) sequence.Attempt {
	at := a.Attempt()
	at.Named, at.Claimed = true, n.Epoch
	return at
}
