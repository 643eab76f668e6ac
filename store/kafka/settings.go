package kafka

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// topicSettings are the settings that Kafka has for each topic.
var topicSettings = []struct {
	name    string
	pointer string
	member  func(*store.Config) *int64
}{
	{"retention.ms", "/retentionMs", func(c *store.Config) *int64 { return &c.RetentionMs }},
	{"retention.bytes", "/retentionBytes", func(c *store.Config) *int64 { return &c.RetentionBytes }},
	{"segment.bytes", "/segmentBytes", func(c *store.Config) *int64 { return &c.SegmentBytes }},
	{"segment.ms", "/segmentMs", func(c *store.Config) *int64 { return &c.SegmentMs }},
	{"max.message.bytes", "/maxBatchBytes", func(c *store.Config) *int64 { return &c.MaxBatchBytes }},
}

const (
	timestampType  = "message.timestamp.type"
	minInSync      = "min.insync.replicas"
	producerExpiry = "producer.id.expiration.ms"
	offsetExpiry   = "offsets.retention.minutes"
	uncleanLeaders = "unclean.leader.election.enable"
)

// DefaultConfig returns the default settings of topics.
func (s *Store) DefaultConfig() store.Config { return s.defaults }

// loadSettings sets the settings of topics. In a list, those that cannot be read are the defaults.
func (s *Store) loadSettings(ctx context.Context, client shared, topics []*topic, list bool) error {
	byName := map[string]*topic{}
	for _, t := range topics {
		byName[t.Name] = t
	}
	found, err := ask(ctx, client, func(ctx context.Context, admin *kadm.Client) (kadm.ResourceConfigs, error) {
		return admin.DescribeTopicConfigs(ctx, slices.Collect(maps.Keys(byName))...)
	})
	if err != nil {
		return refused(err, "")
	}
	for _, r := range found {
		if r.Err != nil && !list {
			return refused(r.Err, r.ErrMessage)
		}
		t, values := byName[r.Name], valuesOf(r)
		t.Config, t.brokerTime = s.defaults, values[timestampType] == "LogAppendTime"
		for _, of := range topicSettings {
			if n, err := strconv.ParseInt(values[of.name], 10, 64); err == nil {
				*of.member(&t.Config) = n
			}
		}
		t.Config.MaxBatchBytes = min(t.Config.MaxBatchBytes, store.MaxBatchBytes)
		h := fnv.New64a()
		_, _ = fmt.Fprint(h, t.Partitions, t.Config)                 // never fails
		t.Version = int64(binary.BigEndian.Uint64(h.Sum(nil)) >> 11) // Kafka does not count the changes
	}
	return nil
}

func valuesOf(r kadm.ResourceConfig) map[string]string {
	values := map[string]string{}
	for _, c := range r.Configs {
		values[c.Key] = c.MaybeValue()
	}
	return values
}

// checkSettings rejects settings that Kafka does not have for each topic.
func (s *Store) checkSettings(c *store.Config) error {
	for _, of := range []struct {
		member    string
		want, has any
	}{
		{"producerExpiryMs", c.ProducerExpiryMs, s.defaults.ProducerExpiryMs},
		{"idempotencyMs", c.IdempotencyMs, s.defaults.IdempotencyMs},
		{"maxProducers", c.MaxProducers, s.defaults.MaxProducers},
		{"requireIdempotence", c.RequireIdempotence, s.defaults.RequireIdempotence},
	} {
		if of.want != of.has {
			return &store.Error{
				Code: store.CodeInvalidArgument, Pointer: "/" + of.member,
				Detail: fmt.Sprintf("%s is %v for all topics of the Kafka cluster", of.member, of.has),
			}
		}
	}
	return nil
}

// readClusterSettings sets the defaults for topics, and warns about settings that can cause lost or
// duplicate records.
func (s *Store) readClusterSettings(ctx context.Context) error {
	cluster, err := s.admin.BrokerMetadata(ctx)
	if err != nil {
		return refused(err, "")
	}
	if len(cluster.Brokers) == 0 {
		return refused(kerr.BrokerNotAvailable, "")
	}
	versions, err := s.admin.ApiVersions(ctx)
	if err != nil {
		return refused(err, "")
	}
	for _, v := range versions {
		answer := v.Raw()
		if answer != nil && slices.ContainsFunc(answer.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool {
			return f.Name == "metadata.version" && 30 <= f.MaxVersion && f.MaxVersion <= 33 // Kafka 4.3 and 4.4
		}) {
			s.log.WarnContext(ctx, "when a partition has no leader, this version of Kafka can lose transactions and make the partition unreadable, "+
				"unless it has the fix for KAFKA-20734; 4.2 is not affected", slog.Int("broker", int(v.NodeID)))
		}
		if answer != nil && !slices.ContainsFunc(answer.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
			return f.Name == "transaction.version" && f.MaxVersionLevel >= 2
		}) {
			return store.Errorf(store.CodeUnsupported, "oncelog needs Kafka 4.0 or later, with its new transactions; "+
				"after an update from an older version, run kafka-features.sh upgrade --release-version with the version of the brokers")
		}
	}
	s.clusterID = cluster.Cluster
	id := cluster.Brokers[0].NodeID
	found, err := s.admin.DescribeBrokerConfigs(ctx, id)
	if err != nil {
		return refused(err, "")
	}
	r, err := found.On(strconv.Itoa(int(id)), nil)
	if err = cmp.Or(err, r.Err); err != nil && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return refused(err, r.ErrMessage)
	}
	values := valuesOf(r)
	s.defaults = store.DefaultConfig()
	s.defaults.MaxProducers = sequence.Max // Kafka has no limit
	if ms, err := strconv.ParseInt(values[producerExpiry], 10, 64); err == nil {
		s.defaults.ProducerExpiryMs, s.defaults.IdempotencyMs = ms, ms
	}
	warn := func(setting, effect string) {
		s.log.WarnContext(ctx, "a setting of the Kafka cluster can cause lost or duplicate records",
			slog.String("setting", setting), slog.String("value", values[setting]), slog.String("effect", effect))
	}
	if s.defaults.ProducerExpiryMs < store.DefaultConfig().ProducerExpiryMs {
		warn(producerExpiry, "a retry after this time is stored again; 604800000 (7 days) is better")
	}
	if minutes, err := strconv.Atoi(values[offsetExpiry]); err == nil && minutes < 30*24*60 {
		warn(offsetExpiry, "a consumer that is idle for longer starts again from the beginning; 43200 (30 days) is better")
	}
	if values[minInSync] == "1" && len(cluster.Brokers) > 1 {
		warn(minInSync, "records of topics with this default can be lost when one broker fails; topics created by oncelog are safe if there are 3 brokers")
	}
	if values[uncleanLeaders] == "true" {
		warn(uncleanLeaders, "a broker without the newest records can become the leader, and they are lost")
	}
	return nil
}
