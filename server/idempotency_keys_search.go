package server

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
)

// topicKeyOwner is the owner of the idempotency keys that belong to the topic; see [store.Unit.KeyOwner].
const topicKeyOwner = ""

// maxNamedKeyOwners limits how many callers an error names.
const maxNamedKeyOwners = 10

// findKeyForCaller looks up an idempotency key for a caller that has not said whose it is.
//
// If the key is unknown, the error says which keys were searched. Otherwise the caller might conclude that another
// caller's record was never stored, and send it again.
func (s *Server) findKeyForCaller(
	ctx context.Context, keys store.Local, caller *access.Caller, topic, key string,
) (p store.Partition, ack store.Ack, err error) {
	owners := keyOwnersToSearch(caller, topic)
	for _, owner := range owners {
		if p, ack, err = keys.Key(ctx, owner, topic, key); store.CodeOf(err) != store.CodeUnknownKey {
			return p, ack, err
		}
	}

	switch {
	case caller.Name == "":
		return p, ack, err
	case !slices.Contains(owners, topicKeyOwner):
		return p, ack, newUnknownOwnKeyError(caller.Name, topic)
	case caller.MayTopic(access.Inspect, topic) != nil:
		return p, ack, newUnknownTopicKeyError(topic,
			"the scopes inspect and admin can also search the keys of callers that have their own")
	}
	return p, ack, s.explainUnknownKeyWithOwners(ctx, keys, topic, key)
}

// keyOwnersToSearch returns whose idempotency keys a caller's lookup searches, in that order.
//
// A sender with its own keys gets only those, because it would take another's record for its own, and never send that.
func keyOwnersToSearch(caller *access.Caller, topic string) []string {
	isSender := caller.MayTopic(access.Produce, topic) == nil && caller.MayTopic(access.Admin, topic) != nil
	switch {
	case caller.UsesTopicKeys():
		return []string{topicKeyOwner}
	case isSender || caller.IsSubject():
		return []string{caller.Name}
	}
	return []string{caller.Name, topicKeyOwner}
}

// findKeyOfOwner looks up an idempotency key among those that the caller with the name owner uses.
func (s *Server) findKeyOfOwner(
	ctx context.Context, keys store.Local, owner, topic, key string,
) (store.Partition, store.Ack, error) {
	p, ack, err := keys.Key(ctx, owner, topic, key)
	if owner == topicKeyOwner || store.CodeOf(err) != store.CodeUnknownKey {
		return p, ack, err
	}

	if withTopicKeys, _ := s.access.NamesByKeys(); slices.Contains(withTopicKeys, owner) {
		return keys.Key(ctx, topicKeyOwner, topic, key)
	}
	return p, ack, newUnknownOwnKeyError(owner, topic)
}

// explainUnknownKeyWithOwners returns the error for a key that the topic's keys lack. It names the callers whose own
// keys have it.
func (s *Server) explainUnknownKeyWithOwners(ctx context.Context, keys store.Local, topic, key string) error {
	const howToSearch = "give a story the parameter owner, as in oncelog story --owner NAME"

	var owners []string
	_, withOwnKeys := s.access.NamesByKeys()
	for _, name := range withOwnKeys {
		_, _, err := keys.Key(store.Peek(ctx), name, topic, key)
		if err == nil {
			owners = append(owners, strconv.Quote(name))
		} else if store.CodeOf(err) != store.CodeUnknownKey {
			return err
		}
	}
	if len(owners) == 0 {
		return newUnknownTopicKeyError(topic, "no token has it among its own keys either. "+
			"To search those of a JWT's subject, "+howToSearch)
	}

	if more := len(owners) - maxNamedKeyOwners; more > 0 {
		owners = append(owners[:maxNamedKeyOwners], fmt.Sprintf("and %d more", more))
	}
	return store.Errorf(store.CodeUnknownKey, "in topic %q, this idempotency key is only among the own keys of %s; "+
		"to find the record, %s", topic, strings.Join(owners, ", "), howToSearch)
}

func newUnknownTopicKeyError(topic, advice string) error {
	return store.Errorf(store.CodeUnknownKey,
		"this idempotency key is not among the keys of topic %q, or it has expired; %s", topic, advice)
}

func newUnknownOwnKeyError(owner, topic string) error {
	return store.Errorf(store.CodeUnknownKey, "the caller %q has not used this idempotency key in topic %q, "+
		"or it has expired; only that caller's keys were searched", owner, topic)
}
