package kafka

import (
	"cmp"
	"context"
	"time"

	"github.com/oncelog/oncelog/store"
)

// This file claims, describes and deletes producer names. producers_named.go stores their state.

// ClaimName increments the epoch of a named producer, which fences its previous holder. It creates the producer
// if the name is new.
func (s *Store) ClaimName(
	ctx context.Context,
	name, principal string,
) (out store.NamedProducer, created bool, err error) {
	if err := cmp.Or(s.checkWritable(), store.CheckName("/name", name)); err != nil {
		return out, false, err
	}

	// Check that the caller owns the producer name before starting a transaction, because merely starting one
	// would abort the owner's open transaction.
	identity, err := s.loadProducerIdentity(ctx, firstProducerIDForName(name))
	if err := cmp.Or(err, identity.checkMayClaim(name, principal)); err != nil {
		return out, false, err
	}

	decide := func(ctx context.Context, t *transaction) error {
		n, err := s.loadOrInitNamedProducer(ctx, name, principal)
		if err != nil {
			return err
		}
		n.Epoch++
		out = n.toStoreNamedProducer()
		created = n.Epoch == 0
		t.stageState(func(ctx context.Context) error { return t.saveNamedProducer(ctx, &n) })
		return nil
	}

	id := groupIDForNamedProducer(firstProducerIDForName(name))
	err = s.runTransaction(ctx, id, &transactionJob{unit: store.Behalf(ctx), decide: decide, alone: true})
	if err != nil {
		return out, created, err
	}

	s.awaitFenced(ctx, name, store.Fence{ID: out.ID, Epoch: out.Epoch - 1})
	return out, created, nil
}

// checkMayClaim fails if the producer belongs to another principal, or has another name with the same hash. A name that
// was created before access control was enabled has no owner, and goes to the first principal that claims it.
func (n *namedProducer) checkMayClaim(name, principal string) error {
	if n.exists() && (n.Name != name || cmp.Or(n.Owner, principal) != principal) {
		return store.Errorf(store.CodeForbidden, "the name %q belongs to another caller; "+
			"use a token with the name that claimed it, or choose another producer name", name)
	}
	return nil
}

// loadOrInitNamedProducer returns a named producer for a claim by the principal. For an unknown name it returns a new,
// unsaved producer with epoch -1, unless Kafka has forgotten the name.
func (s *Store) loadOrInitNamedProducer(ctx context.Context, name, principal string) (namedProducer, error) {
	n, err := s.loadNamedProducer(ctx, firstProducerIDForName(name))
	if store.CodeOf(err) != store.CodeUnknownProducerID {
		err = cmp.Or(err, n.checkMayClaim(name, principal))
		n.Owner = principal
		return n, err
	}

	if err := s.readSettingsNow(ctx); err != nil {
		return n, err
	}
	if _, isForgotten := s.findForgottenName(name, &n); isForgotten {
		return n, store.Errorf(store.CodeInvalidArgument, "%s", explainForgottenName(name))
	}
	return namedProducer{Name: name, ID: newProducerIDForName(name, n.ID), Epoch: -1, Owner: principal}, nil
}

// Name returns a named producer's ID, epoch and per-partition state.
func (s *Store) Name(ctx context.Context, name string) (store.NamedProducer, error) {
	n, err := s.loadNamedProducer(ctx, firstProducerIDForName(name))
	if store.CodeOf(err) == store.CodeUnknownProducerID {
		if mark, isForgotten := s.findForgottenName(name, &n); isForgotten {
			err = mark.newUnknownError(store.CodeUnknownProducerID, explainForgottenName(name))
		}
	}

	// Producers are looked up by a hash of their name, so a different stored name is a hash collision.
	if err == nil && n.Name != name {
		err = newUnknownProducerNameError()
	}
	return n.toStoreNamedProducer(), err
}

// NameOf returns the name of the producer with this ID. It returns "" if the producer has no name, or if the
// cluster does not respond.
func (s *Store) NameOf(id int64) string {
	if !isNamedProducerID(id) {
		return ""
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if n, err := s.loadProducerIdentity(ctx, id); err == nil && n.exists() && n.ID == id {
		return n.Name
	}
	return ""
}

// DeleteName deletes a named producer, or the mark of one that Kafka has forgotten.
func (s *Store) DeleteName(ctx context.Context, name, owner string) error {
	if err := s.checkWritable(); err != nil {
		return err
	}

	var lastClaim store.Fence
	decide := func(ctx context.Context, t *transaction) error {
		n, err := s.loadIdentityToDelete(ctx, name)
		if err := cmp.Or(err, store.SameOwner(name, n.Owner, owner)); err != nil {
			return err
		}
		lastClaim = store.Fence{ID: n.ID, Epoch: n.Epoch}
		t.stageState(func(ctx context.Context) error {
			return t.saveNamedProducer(ctx, &namedProducer{Name: name, ID: n.ID, Deleted: true})
		})
		return nil
	}

	id := groupIDForNamedProducer(firstProducerIDForName(name))
	err := s.runTransaction(ctx, id, &transactionJob{unit: store.Behalf(ctx), decide: decide, alone: true})
	if err != nil {
		return err
	}

	s.awaitFenced(ctx, name, lastClaim)

	// The group says that the name is deleted until it expires, and the renewal of groups tries again before that.
	_ = s.deleteMarks(ctx, producerMarkKey(name))
	return nil
}

// loadIdentityToDelete returns the ID, epoch and owner of a name. If Kafka has forgotten the name, the result has the
// owner of its mark, and a random ID.
func (s *Store) loadIdentityToDelete(ctx context.Context, name string) (namedProducer, error) {
	n, err := s.loadProducerIdentity(ctx, firstProducerIDForName(name))
	if err != nil || n.exists() && n.Name == name {
		return n, err
	}

	if err := s.readSettingsNow(ctx); err != nil {
		return n, err
	}
	mark, isForgotten := s.findForgottenName(name, &n)
	if !isForgotten {
		return n, newUnknownProducerNameError()
	}
	return namedProducer{ID: newProducerIDForName(name, 0), Owner: mark.Owner}, nil
}
