package kafka

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/oncelog/oncelog/store"
)

// An aclPermission is an operation on a resource, as granted by a Kafka ACL. docs/cluster.md lists the
// permissions that each feature needs.
type aclPermission struct {
	operation, resource string
	deniedErr           *kerr.Error // the error that a broker returns if the permission is missing
}

func topicACL(operation, name string) aclPermission {
	return aclPermission{operation, fmt.Sprintf("topic %q", name), kerr.TopicAuthorizationFailed}
}

func groupACL(operation, name string) aclPermission {
	return aclPermission{operation, fmt.Sprintf("group %q", name), kerr.GroupAuthorizationFailed}
}

func transactionACL(id string) aclPermission {
	return aclPermission{"Write", fmt.Sprintf("transactional id %q", id), kerr.TransactionalIDAuthorizationFailed}
}

func clusterACL(operation string) aclPermission {
	return aclPermission{operation, "the cluster", kerr.ClusterAuthorizationFailed}
}

// explainAuthorizationError replaces Kafka's authorization error for this permission with one that names the
// operation and resource, because brokers report only the resource type. Other errors, including any
// [store.Error], are returned unchanged.
func (p aclPermission) explainAuthorizationError(err error) error {
	if _, converted := errors.AsType[*store.Error](err); converted || !errors.Is(err, p.deniedErr) {
		return err
	}
	return &store.Error{
		Code:   store.CodeForbidden,
		Err:    p.deniedErr,
		Detail: fmt.Sprintf("the Kafka user of this server lacks the right %s on %s", p.operation, p.resource),
	}
}

// isUnauthorized reports whether a broker rejected a request because a topic or cluster ACL is missing.
func isUnauthorized(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)
}

// ignoreUnauthorized returns nil if err reports a missing topic or cluster ACL, and err otherwise.
func ignoreUnauthorized(err error) error {
	if isUnauthorized(err) {
		return nil
	}
	return err
}
