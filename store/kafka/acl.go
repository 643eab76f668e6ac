package kafka

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/oncelog/oncelog/store"
)

// aclPermission is an operation on a resource, as an ACL of Kafka grants it. docs/cluster.md lists those of each feature.
type aclPermission struct {
	operation, resource string
	deniedErr           *kerr.Error // what a broker answers without it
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

// explainDenial names the right if err says that it is missing, because brokers tell only the kind of the resource. Other
// errors do not change, nor do those that are converted already.
func (p aclPermission) explainDenial(err error) error {
	if _, converted := errors.AsType[*store.Error](err); converted || !errors.Is(err, p.deniedErr) {
		return err
	}
	return &store.Error{
		Code: store.CodeForbidden, Err: p.deniedErr,
		Detail: fmt.Sprintf("the Kafka user of this server lacks the right %s on %s", p.operation, p.resource),
	}
}

// isUnauthorized reports whether a broker has refused a request about a topic or the cluster for lack of a right.
func isUnauthorized(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)
}

// ignoreUnauthorized ignores the lack of such a right.
func ignoreUnauthorized(err error) error {
	if isUnauthorized(err) {
		return nil
	}
	return err
}
