package memory

import (
	"context"

	"github.com/oncelog/oncelog/store"
)

// name is a producer that keeps its place. Only its epoch may write.
type name struct {
	owner     string
	id, epoch int64
}

// named finds the name of a producer id, nil if it has none.
func (s *Store) named(id int64) *name {
	for _, n := range s.names {
		if n.id == id {
			return n
		}
	}
	return nil
}

// ClaimName raises the epoch of a name.
func (s *Store) ClaimName(ctx context.Context, text, principal string) (store.NamedProducer, bool, error) {
	if err := store.CheckName("/name", text); err != nil {
		return store.NamedProducer{}, false, err
	}
	if err := s.enter(ctx); err != nil {
		return store.NamedProducer{}, false, err
	}
	defer s.leave()
	n, ok := s.names[text]
	switch {
	case !ok:
		n = &name{owner: principal, id: s.nextPID, epoch: -1}
		s.nextPID++
		s.names[text] = n
	case n.owner == "": // from before there was access control
		n.owner = principal
	case n.owner != principal:
		return store.NamedProducer{}, false, store.Errorf(store.CodeForbidden, "the name %q belongs to somebody else", text)
	}
	n.epoch++
	return s.describeName(text), !ok, nil
}

func (s *Store) describeName(text string) store.NamedProducer {
	n := s.names[text]
	return store.NamedProducer{Name: text, Owner: n.owner, ID: n.id, Epoch: n.epoch, States: s.statesOf(n.id)}
}

// Name shows a name as it is.
func (s *Store) Name(ctx context.Context, text string) (store.NamedProducer, error) {
	if err := s.enter(ctx); err != nil {
		return store.NamedProducer{}, err
	}
	defer s.leave()
	if s.names[text] == nil {
		return store.NamedProducer{}, unknownName(text)
	}
	return s.describeName(text), nil
}

// NameOf finds the name of a producer id.
func (s *Store) NameOf(id int64) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for text, n := range s.names {
		if n.id == id {
			return text
		}
	}
	return ""
}

// DeleteName forgets a name. Tombstones are left of its producer, whose id nobody may use again.
func (s *Store) DeleteName(ctx context.Context, text, owner string) error {
	if err := s.enter(ctx); err != nil {
		return err
	}
	defer s.leave()
	n, ok := s.names[text]
	if !ok {
		return unknownName(text)
	}
	if err := store.SameOwner(text, n.owner, owner); err != nil {
		return err
	}
	for _, p := range s.all() {
		if state := p.producers[n.id]; state.Live() {
			p.expire(n.id, s.clock)
		}
	}
	delete(s.names, text)
	s.deleted[n.id] = true
	return nil
}

func unknownName(text string) error {
	return store.Errorf(store.CodeUnknownProducerID, "there is no producer named %q", text)
}
