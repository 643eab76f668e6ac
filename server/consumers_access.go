package server

import (
	"context"
	"fmt"
	"net/http"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
)

// This file decides who may see and change a consumer. The engine checks the owner of claims and commits itself.

// canAccessConsumer reports whether the caller owns the consumer or is an admin of its topic. A consumer
// without an owner is accessible to all callers but the subjects of JWTs.
func canAccessConsumer(caller *access.Caller, c *store.Consumer) bool {
	isUnclaimed := c.Owner == "" && !caller.IsSubject()
	return isUnclaimed || c.Owner == caller.Name || caller.MayTopic(access.Admin, c.Topic) == nil
}

// canSeeConsumer reports whether the caller may read a consumer's state. That does not allow changing it.
func canSeeConsumer(caller *access.Caller, c *store.Consumer) bool {
	return canAccessConsumer(caller, c) || caller.MayTopic(access.Inspect, c.Topic) == nil
}

// loadAuthorizedConsumer loads the consumer named in the request path, in order to change it. It returns a forbidden
// error if another caller owns the consumer, unless this caller is an admin of the topic.
func loadAuthorizedConsumer(
	x *request.Exchange, r *http.Request, consumers store.Consumers,
) (c store.Consumer, err error) {
	c, err = consumers.Consumer(r.Context(), x.Partition.Topic, request.PathParam(r, "consumer"))
	if err != nil {
		return c, err
	}
	return c, checkMayAccessConsumer(x.Caller, &c)
}

func checkMayAccessConsumer(caller *access.Caller, c *store.Consumer) error {
	if !canAccessConsumer(caller, c) {
		return newForeignConsumerError(c)
	}
	return nil
}

func newForeignConsumerError(c *store.Consumer) error {
	return store.Errorf(store.CodeForbidden, "consumer %q of topic %q belongs to a token with another name; "+
		"use a token with the name that first used it", c.Name, c.Topic)
}

// checkMayChangePush fails if the consumer has a push but no owner, and the caller is not an admin of its topic. The
// server does not become the owner of a consumer that it pushes, so any reader could otherwise take it over and skip its
// records.
func (s *Server) checkMayChangePush(
	ctx context.Context, consumers store.Consumers, caller *access.Caller, topic, consumer string,
) error {
	if caller.MayTopic(access.Admin, topic) == nil {
		return nil
	}
	if err := s.webhooks().CheckUnpushed(ctx, topic, consumer); store.CodeOf(err) != store.CodeConsumerPushed {
		return err
	}

	// A push whose consumer is missing has no owner either.
	c, err := consumers.Consumer(ctx, topic, consumer)
	if err != nil && store.CodeOf(err) != store.CodeUnknownConsumer {
		return err
	}
	if c.Owner != "" {
		return nil
	}
	return problem.ScopeMissing(fmt.Sprintf(
		"consumer %q of topic %q has a push and no owner, so only a token with the scope admin may change it",
		consumer, topic))
}
