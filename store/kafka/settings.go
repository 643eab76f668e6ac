package kafka

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

const dayMs = 24 * 60 * 60 * 1000

// topicSettings are the settings that Kafka has for each topic.
var topicSettings = []struct {
	name    string
	pointer string
	assumed int64 // Kafka's default, for a topic whose settings this server may not read
	member  func(*store.Config) *int64
}{
	{"retention.ms", "/retentionMs", 7 * dayMs, func(c *store.Config) *int64 { return &c.RetentionMs }},
	{"retention.bytes", "/retentionBytes", store.Keep, func(c *store.Config) *int64 { return &c.RetentionBytes }},
	{segmentBytes, "/segmentBytes", 1 << 30, func(c *store.Config) *int64 { return &c.SegmentBytes }},
	{segmentMs, "/segmentMs", 7 * dayMs, func(c *store.Config) *int64 { return &c.SegmentMs }},
	{"max.message.bytes", "/maxBatchBytes", 1<<20 + 12, func(c *store.Config) *int64 { return &c.MaxBatchBytes }},
}

const (
	segmentBytes   = "segment.bytes"
	segmentMs      = "segment.ms"
	timestampType  = "message.timestamp.type"
	cleanupPolicy  = "cleanup.policy"
	minInSync      = "min.insync.replicas"
	producerExpiry = "producer.id.expiration.ms"
	offsetExpiry   = "offsets.retention.minutes"
	uncleanLeaders = "unclean.leader.election.enable"
)

// DefaultConfig returns the default settings of topics.
func (s *Store) DefaultConfig() store.Config { return s.defaults }

// describe returns the settings of topics or of a broker. Each has an error of its own, whereas package kadm fails as
// a whole if one of them may not be read.
func describe(ctx context.Context, client shared, kind kmsg.ConfigResourceType, names ...string) ([]kmsg.DescribeConfigsResponseResource, error) {
	if len(names) == 0 {
		return nil, nil
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name})
	}
	resp, err := req.RequestWith(ctx, client)
	if err == nil && len(resp.Resources) != len(names) {
		err = kerr.BrokerNotAvailable
	}
	if err != nil {
		return nil, refused(err, "")
	}
	return resp.Resources, nil
}

func valuesOf(r *kmsg.DescribeConfigsResponseResource) (map[string]string, error) {
	values := map[string]string{}
	for i := range r.Configs {
		if c := &r.Configs[i]; c.Value != nil {
			values[c.Name] = *c.Value
		}
	}
	return values, kerr.ErrorForCode(r.ErrorCode)
}

// loadSettings sets the settings of topics. Those that this server may not read are Kafka's defaults, and in a list also
// those that fail for another reason.
func (s *Store) loadSettings(ctx context.Context, client shared, topics []*topic, list bool) error {
	byName := map[string]*topic{}
	for _, t := range topics {
		byName[t.Name] = t
	}
	found, err := describe(ctx, client, kmsg.ConfigResourceTypeTopic, slices.Collect(maps.Keys(byName))...)
	for i := range found {
		t := byName[found[i].ResourceName]
		values, err := valuesOf(&found[i])
		if unauthorized(err) {
			t.unread = onTopic("DescribeConfigs", t.Name).explain(err)
			if t.Name != settingsTopic {
				s.warnOfDefaults(ctx, t.unread)
			}
		} else if err != nil && !list {
			return refused(err, "")
		}
		t.configure(s.defaults, values)
	}
	return err
}

// configure sets the settings of a topic that is being loaded. base has those that Kafka does not have for each topic.
func (t *topic) configure(base store.Config, values map[string]string) {
	t.Config, t.brokerTime = base, values[timestampType] == "LogAppendTime"
	t.compacted = values[cleanupPolicy] == "compact"
	for _, of := range topicSettings {
		n, err := strconv.ParseInt(values[of.name], 10, 64)
		if err != nil {
			n = of.assumed
		}
		*of.member(&t.Config) = n
	}
	if t.maxBytes = t.Config.MaxBatchBytes; t.unread != nil {
		t.maxBytes = math.MaxInt32 // the broker decides
	}
	t.Config.MaxBatchBytes = min(t.Config.MaxBatchBytes, store.MaxPayloadBytes)
	h := fnv.New64a()
	_, _ = fmt.Fprint(h, t.Partitions, t.Config)                 // never fails
	t.Version = int64(binary.BigEndian.Uint64(h.Sum(nil)) >> 11) // Kafka does not count the changes
}

// warnOfDefaults says that settings are assumed, but only the first time.
func (s *Store) warnOfDefaults(ctx context.Context, reason error) {
	s.assuming.Do(func() {
		s.log.WarnContext(ctx, "this server may not read some of the cluster's settings, so they are assumed to be Kafka's defaults: "+
			"brokers recognise a retry for one day, and topics keep records for seven days", slog.Any("error", reason))
	})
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
				Detail: fmt.Sprintf("%s is %v for all topics of the Kafka cluster, and cannot be changed for one topic", of.member, of.has),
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
	return s.readBrokerSettings(ctx, cluster.Brokers)
}

// readBrokerSettings is the part of readClusterSettings that needs a right. One broker stands for all.
func (s *Store) readBrokerSettings(ctx context.Context, brokers kadm.BrokerDetails) error {
	s.defaults = store.DefaultConfig()
	s.defaults.MaxProducers = sequence.Max                               // Kafka has no limit
	s.defaults.ProducerExpiryMs, s.defaults.IdempotencyMs = dayMs, dayMs // Kafka's default
	found, err := describe(ctx, s.client, kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(brokers[0].NodeID)))
	if err != nil {
		return err
	}
	values, err := valuesOf(&found[0])
	if unauthorized(err) {
		s.warnOfDefaults(ctx, onCluster("DescribeConfigs").explain(err))
		return nil
	}
	if err != nil {
		return refused(err, "")
	}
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
	if values[minInSync] == "1" && len(brokers) > 1 {
		warn(minInSync, "topics that use this default can lose records when one broker fails; topics that oncelog creates have their own setting, and are safe with 3 or more brokers")
	}
	if values[uncleanLeaders] == "true" {
		warn(uncleanLeaders, "a broker that lacks the newest records can become the leader, and those records are then lost")
	}
	return nil
}
