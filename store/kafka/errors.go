package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncelog/oncelog/store"
)

// refusals are the errors of brokers that a client can act on.
var refusals = map[*kerr.Error]struct {
	code   store.Code
	detail string
}{
	kerr.TopicAlreadyExists:                 {store.CodeTopicExists, "a topic with this name exists; Kafka takes names that differ only in dots and underscores for the same"},
	kerr.InvalidTopicException:              {store.CodeInvalidArgument, "the cluster rejects the topic name"},
	kerr.InvalidPartitions:                  {store.CodeInvalidArgument, "the cluster rejects the number of partitions"},
	kerr.InvalidReplicationFactor:           {store.CodeInvalidArgument, "the cluster has too few brokers"},
	kerr.InvalidConfig:                      {store.CodeInvalidArgument, "the cluster rejects a setting"},
	kerr.PolicyViolation:                    {store.CodeInvalidArgument, "a policy of the cluster forbids this"},
	kerr.InvalidTimestamp:                   {store.CodeInvalidArgument, "the cluster rejects the timestamps"},
	kerr.InvalidRecord:                      {store.CodeInvalidArgument, "the cluster rejects a record; in a compacted topic every record needs a key"},
	kerr.UnknownMemberID:                    {store.CodeInvalidArgument, "a Kafka program is using a consumer group with this name"},
	kerr.IllegalGeneration:                  {store.CodeInvalidArgument, "a Kafka program is using a consumer group with this name"},
	kerr.InvalidTxnState:                    {store.CodeInvalidArgument, "the producer has an open Kafka transaction in this partition"},
	kerr.MessageTooLarge:                    {store.CodeTooLarge, "the batch is larger than the cluster allows"},
	kerr.RecordListTooLarge:                 {store.CodeTooLarge, "the batch is larger than the cluster allows"},
	kerr.TopicAuthorizationFailed:           {store.CodeForbidden, "the Kafka user of this server lacks a right that this request needs"},
	kerr.ClusterAuthorizationFailed:         {store.CodeForbidden, "the Kafka user of this server lacks a right that this request needs"},
	kerr.GroupAuthorizationFailed:           {store.CodeForbidden, "the Kafka user of this server lacks a right that this request needs"},
	kerr.TransactionalIDAuthorizationFailed: {store.CodeForbidden, "the Kafka user of this server lacks a right that this request needs"},
	kerr.SaslAuthenticationFailed:           {store.CodeNotReady, "the cluster rejects the login of this server"},
	kerr.ThrottlingQuotaExceeded:            {store.CodeOverloaded, "a quota of the cluster is exceeded"},
}

// notStored are the errors of brokers that have not stored the batch, but another one could.
var notStored = []*kerr.Error{
	kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.LeaderNotAvailable, kerr.NotLeaderForPartition,
	kerr.NotEnoughReplicas, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch,
}

// transient reports whether the same request can succeed later.
func transient(err error) bool {
	e, ok := errors.AsType[*kerr.Error](err)
	return !ok || e.Retriable || e == kerr.ConcurrentTransactions
}

// noSuchTopic reports whether a broker has said that it does not know a topic.
func noSuchTopic(err error) bool {
	return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID)
}

// maybeStored reports whether a batch may be stored although the request has failed.
func maybeStored(err error) bool {
	e, _ := errors.AsType[*kerr.Error](err)
	op, ok := errors.AsType[*net.OpError](err)
	return transient(err) && !slices.Contains(notStored, e) && !(ok && op.Op == "dial")
}

// refused converts an error of a broker or of the connection. message is from the broker. The code is
// CodeNotReady if the same request can succeed later. Converted errors do not change.
func refused(err error, message string) error {
	if _, ok := errors.AsType[*store.Error](err); ok || errors.Is(err, errDenied) || err == nil || errors.Is(err, context.Canceled) || errors.Is(err, errChanged) {
		return err
	}
	if errors.Is(err, kgo.ErrClientClosed) {
		return draining()
	}
	e := &store.Error{Code: store.CodeInternal, Err: fmt.Errorf("%w %s", err, message)}
	if transient(err) {
		e.Code, e.Detail = store.CodeNotReady, "the cluster is not available"
	}
	of, _ := errors.AsType[*kerr.Error](err)
	if r, ok := refusals[of]; ok {
		e.Code, e.Detail = r.code, r.detail
		if message != "" && e.Code == store.CodeInvalidArgument {
			e.Detail += ": " + message
		}
		for _, setting := range topicSettings {
			if strings.Contains(message, setting.name) {
				e.Pointer = setting.pointer
			}
		}
	}
	return e
}

// errDenied marks the reason why a caller has lost its right. The request is not tried again.
var errDenied = errors.New("denied")

func stillMay(u *store.Unit) error {
	if err := u.StillMay(); err != nil {
		return fmt.Errorf("%w: %w", errDenied, err)
	}
	return nil
}

func draining() error { return store.Errorf(store.CodeDraining, "the server is shutting down") }
