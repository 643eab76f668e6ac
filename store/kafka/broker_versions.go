package kafka

import (
	"context"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
)

// This file checks the brokers' version of Kafka at startup. A broker does not name its release, so the checks go by
// what it supports.

// checkBrokerVersions fails if the cluster cannot serve a gateway, and warns of each broker with a known fault.
func (s *Store) checkBrokerVersions(ctx context.Context) error {
	versions, err := s.admin.ApiVersions(ctx)
	if err != nil {
		return toStoreError(err, "")
	}

	for _, v := range versions {
		resp := v.Raw()
		if resp == nil {
			continue
		}
		if !slices.ContainsFunc(resp.FinalizedFeatures, isNewTransactionProtocol) {
			return store.Errorf(store.CodeUnsupported, "oncelog needs Kafka 4.1.1 or later, with its new transactions; "+
				"after an update from an older version, "+
				"run kafka-features.sh upgrade --release-version with the version of the brokers")
		}

		broker := slog.Int("broker", int(v.NodeID))
		if slices.ContainsFunc(resp.ApiKeys, isProduceWithoutTopicID) {
			s.log.WarnContext(ctx, "Kafka 4.0 is not safe, so upgrade to 4.2, or at least to 4.1.1: "+
				"after a topic is recreated through another gateway, a named producer's retry can be stored twice, "+
				"and on 4.0.0, an aborted transaction can block a consumer and its output partition permanently (KAFKA-19367)",
				broker)
		}
		if slices.ContainsFunc(resp.SupportedFeatures, isMetadataOfKafka43Or44) {
			s.log.WarnContext(ctx, "when a partition has no leader, "+
				"this version of Kafka can lose transactions and make the partition unreadable, "+
				"unless it has the fix for KAFKA-20734; 4.2 is not affected", broker)
		}
	}
	return nil
}

func isNewTransactionProtocol(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
	return f.Name == "transaction.version" && f.MaxVersionLevel >= 2
}

// isProduceWithoutTopicID recognises a broker before Kafka 4.1. Its Produce request names a topic only by name, so it
// stores a batch that a gateway has prepared for a deleted topic in the new one.
func isProduceWithoutTopicID(k kmsg.ApiVersionsResponseApiKey) bool {
	const firstVersionWithTopicID = 13
	return kmsg.Key(k.ApiKey) == kmsg.Produce && k.MaxVersion < firstVersionWithTopicID
}

func isMetadataOfKafka43Or44(f kmsg.ApiVersionsResponseSupportedFeature) bool {
	return f.Name == "metadata.version" && 30 <= f.MaxVersion && f.MaxVersion <= 33
}
