package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
)

// Without the settings topic, a gateway would store keys twice after partitions are added, and let a forgotten consumer
// start again. It therefore either has the permissions for that topic, or writes nothing at all ([Options.ReadOnly]).

// checkWritable fails if this gateway is read-only.
func (s *Store) checkWritable() error {
	if s.isReadOnly {
		return store.Errorf(store.CodeForbidden, "this gateway runs with --kafka-read-only; send the request to another one")
	}
	return nil
}

// checkSettingsTopicUsable fails unless this gateway can keep its state in the settings topic. It does not create the
// topic, which would get too few replicas if the brokers were still starting too.
func (s *Store) checkSettingsTopicUsable(ctx context.Context, o *Options) error {
	missing, err := s.findMissingSettingsPermission(ctx)
	if err != nil {
		return err
	}
	if missing != "" {
		return newSettingsPermissionError(missing, o)
	}

	t, err := s.lookupTopic(withSettingsTopicAccess(ctx), settingsTopic, 0)
	if err != nil {
		return ignoreUnknownTopic(err)
	}
	return checkSettingsAreKept(t)
}

// findMissingSettingsPermission returns an operation on the settings topic that this gateway needs but lacks, or "".
func (s *Store) findMissingSettingsPermission(ctx context.Context) (operation string, err error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(settingsTopic)}}
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil || len(resp.Topics) != 1 {
		return "", toStoreError(cmp.Or(err, error(kerr.BrokerNotAvailable)), "")
	}

	topic := &resp.Topics[0]
	topicErr := kerr.ErrorForCode(topic.ErrorCode)
	lacks := func(operation kmsg.ACLOperation) bool {
		isReported := topic.AuthorizedOperations >= 0
		return isReported && topic.AuthorizedOperations&(1<<operation) == 0
	}

	switch {
	case isUnauthorized(topicErr) || lacks(kmsg.ACLOperationRead):
		return "Read", nil
	case lacks(kmsg.ACLOperationWrite):
		return "Write", nil
	case isUnknownTopic(topicErr) && lacks(kmsg.ACLOperationCreate) && !s.mayCreateSettingsTopic(ctx):
		return "Create", nil
	}
	return "", nil
}

// mayCreateSettingsTopic asks Kafka, because Create on the cluster will do too, and is not listed for a topic.
func (s *Store) mayCreateSettingsTopic(ctx context.Context) bool {
	results, err := s.admin.ValidateCreateTopics(ctx, 1, 1, nil, settingsTopic)
	return !errors.Is(cmp.Or(err, results.Error()), kerr.TopicAuthorizationFailed)
}

func newSettingsPermissionError(operation string, o *Options) error {
	command := fmt.Sprintf("kafka-acls.sh --bootstrap-server %s --add --allow-principal User:%s "+
		"--operation Read --operation Write --operation Create --topic %s",
		strings.Join(o.Brokers, ","), cmp.Or(o.User, "NAME"), settingsTopic)
	return store.Errorf(store.CodeUnsupported, "the Kafka user of this gateway lacks the right %s on the topic %s, "+
		"which it needs unless it runs with --kafka-read-only; to grant the rights, run: %s",
		operation, settingsTopic, command)
}

// checkSettingsAreKept fails if the cleanup policy of the settings topic would let retention delete its records.
func checkSettingsAreKept(t *topicMetadata) error {
	if t.configErr == nil && !t.compacted {
		return store.Errorf(store.CodeUnsupported, "the topic %s holds the gateways' state, such as sources and pushes, "+
			"and Kafka would delete that in time; set its %s to compact", settingsTopic, cleanupPolicy)
	}
	return nil
}
