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

// brokerErrorMapping gives the error code and message for each Kafka error that an oncelog client can act on.
var brokerErrorMapping = map[*kerr.Error]struct {
	code   store.Code
	detail string
}{
	kerr.InvalidTopicException:    {store.CodeInvalidArgument, "the cluster rejects the topic name"},
	kerr.InvalidPartitions:        {store.CodeInvalidArgument, "the cluster rejects the number of partitions"},
	kerr.InvalidReplicationFactor: {store.CodeInvalidArgument, "the cluster has too few brokers"},
	kerr.InvalidConfig:            {store.CodeInvalidArgument, "the cluster rejects a setting"},
	kerr.PolicyViolation:          {store.CodeInvalidArgument, "a policy of the cluster forbids this"},
	kerr.InvalidTimestamp:         {store.CodeInvalidArgument, "the cluster rejects the timestamps"},
	kerr.InvalidRecord: {
		store.CodeInvalidArgument,
		"the cluster rejects a record; in a compacted topic every record needs a key",
	},
	kerr.UnknownMemberID:   {store.CodeInvalidArgument, "a Kafka program is using a consumer group with this name"},
	kerr.IllegalGeneration: {store.CodeInvalidArgument, "a Kafka program is using a consumer group with this name"},
	kerr.InvalidTxnState:   {store.CodeInvalidArgument, "the producer has an open Kafka transaction in this partition"},

	kerr.TopicAlreadyExists: {
		store.CodeTopicExists,
		"a topic with this name exists; Kafka takes names that differ only in dots and underscores for the same",
	},

	kerr.MessageTooLarge:    {store.CodeTooLarge, "the batch is larger than the cluster allows"},
	kerr.RecordListTooLarge: {store.CodeTooLarge, "the batch is larger than the cluster allows"},

	kerr.TopicAuthorizationFailed:           {store.CodeForbidden, missingRightDetail},
	kerr.ClusterAuthorizationFailed:         {store.CodeForbidden, missingRightDetail},
	kerr.GroupAuthorizationFailed:           {store.CodeForbidden, missingRightDetail},
	kerr.TransactionalIDAuthorizationFailed: {store.CodeForbidden, missingRightDetail},

	kerr.SaslAuthenticationFailed: {store.CodeNotReady, "the cluster rejects the login of this server"},
	kerr.ThrottlingQuotaExceeded:  {store.CodeOverloaded, "a quota of the cluster is exceeded"},
}

const missingRightDetail = "the Kafka user of this server lacks a right that this request needs"

// notStoredErrors are the retriable Kafka errors which guarantee that the broker has not stored the batch.
var notStoredErrors = []*kerr.Error{
	kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.LeaderNotAvailable, kerr.NotLeaderForPartition,
	kerr.NotEnoughReplicas, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch,
}

// isRetriable reports whether the failed request can succeed later. Errors without a Kafka error code, such as
// network errors, count as retriable.
func isRetriable(err error) bool {
	e, ok := errors.AsType[*kerr.Error](err)
	return !ok || e.Retriable || e == kerr.ConcurrentTransactions
}

// isUnknownTopic reports whether a broker has responded that it does not know a topic.
func isUnknownTopic(err error) bool {
	return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID)
}

// mayHaveBeenStored reports whether a batch may be stored although the request has failed.
func mayHaveBeenStored(err error) bool {
	e, _ := errors.AsType[*kerr.Error](err)
	op, ok := errors.AsType[*net.OpError](err)
	dialFailed := ok && op.Op == "dial"
	return isRetriable(err) && !slices.Contains(notStoredErrors, e) && !dialFailed
}

// toStoreError converts a Kafka or network error to a [store.Error], with CodeNotReady if a retry can succeed.
// message is the broker's error message, if any. It returns err unchanged if err is nil, already a store.Error,
// a context cancellation or one of this package's sentinel errors.
func toStoreError(err error, message string) error {
	if _, converted := errors.AsType[*store.Error](err); converted || err == nil {
		return err
	}
	for _, sentinel := range []error{context.Canceled, errPermissionRevoked, errTopicChanged, errDecideLater} {
		if errors.Is(err, sentinel) {
			return err
		}
	}
	if errors.Is(err, kgo.ErrClientClosed) {
		return newShuttingDownError()
	}

	e := &store.Error{Code: store.CodeInternal, Err: fmt.Errorf("%w %s", err, message)}
	if isRetriable(err) {
		e.Code, e.Detail = store.CodeNotReady, "the cluster is not available"
	}

	brokerErr, _ := errors.AsType[*kerr.Error](err)
	r, ok := brokerErrorMapping[brokerErr]
	if !ok {
		return e
	}

	e.Code, e.Detail = r.code, r.detail
	if message != "" && e.Code == store.CodeInvalidArgument {
		e.Detail += ": " + message
	}
	for _, setting := range kafkaTopicConfigs {
		if strings.Contains(message, setting.name) {
			e.Pointer = setting.pointer
		}
	}
	return e
}

// errPermissionRevoked marks the error of a caller that lost its permission while its request was in flight.
// Such a request is not retried.
var errPermissionRevoked = errors.New("denied")

func checkCallerStillAuthorized(u *store.Unit) error {
	switch err := u.StillMay(); err {
	case nil:
		return nil
	case context.Canceled, context.DeadlineExceeded: //nolint:errorlint // a revocation wraps them; see [store.Caller]
		return fmt.Errorf("%w: %w", errCallerGone, err)
	default:
		return fmt.Errorf("%w: %w", errPermissionRevoked, err)
	}
}

// errCallerGone is the kind of errPermissionRevoked for a caller that has only stopped waiting.
var errCallerGone = fmt.Errorf("%w, because its request has ended", errPermissionRevoked)

func newShuttingDownError() error {
	return store.Errorf(store.CodeDraining, "the server is shutting down")
}
