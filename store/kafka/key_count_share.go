package kafka

import (
	"context"
	"log/slog"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

const (
	// keyCountShareInterval is how often a gateway writes its counts of idempotency keys to the settings topic.
	keyCountShareInterval = time.Minute
	// maxKeyChanges limits how many changes of each kind one write has, so that its batch stays small.
	maxKeyChanges = 1000
)

// shareKeyCounts writes this gateway's new counts and layouts of keys to the settings topic, and deletes those that have
// expired, including those of gateways that have stopped. After a failure, the next call tries again.
func (s *Store) shareKeyCounts(ctx context.Context) {
	grownCounts, expiredCounts := s.keys.changes(time.Now())
	newLayouts, expiredLayouts := s.layouts.changes(time.Now())

	var records []*batch.Record
	for id, keys := range grownCounts {
		records = append(records, newSettingsTopicRecord(id.recordKey(), strconv.AppendInt(nil, keys, 10)))
	}
	for _, id := range firstKeyChanges(expiredCounts) {
		records = append(records, newSettingsTopicRecord(id.recordKey(), nil))
	}
	for _, layout := range firstKeyChanges(newLayouts) {
		records = append(records, newLayoutRecord(layout))
	}
	for _, layout := range firstKeyChanges(expiredLayouts) {
		records = append(records, newSettingsTopicRecord(layout.recordKey(), nil))
	}
	if len(records) == 0 {
		return
	}

	err := s.writeKeyRecords(ctx, records...)
	if err == nil || store.CodeOf(err) == store.CodeNotReady || ctx.Err() != nil {
		return
	}
	s.warnOfCountingAlone(ctx, err)

	// No tombstones will arrive that free this memory.
	for _, id := range expiredCounts {
		s.keys.applyRecord(id, nil)
	}
	for _, layout := range expiredLayouts {
		s.layouts.applyRecord(layout, nil)
	}
}

func firstKeyChanges[T any](changes []T) []T { return changes[:min(len(changes), maxKeyChanges)] }

func newLayoutRecord(l keyLayout) *batch.Record {
	return newSettingsTopicRecord(l.recordKey(), []byte("true"))
}

// writeKeyRecords appends counts or layouts to the settings topic, and reads them back. It uses no idempotency key, which
// would itself stay on the brokers. Storing such a record twice does no harm.
func (s *Store) writeKeyRecords(ctx context.Context, records ...*batch.Record) error {
	ctx = context.WithValue(ctx, settingsAccessContextKey{}, true)
	if err := s.prepareSettingsTopic(ctx); err != nil {
		return err
	}

	var b batch.Builder
	for _, r := range records {
		b.Add(r)
	}
	acks, err := s.Commit(ctx, store.Unit{
		Appends: []store.Append{{Partition: store.Partition{Topic: settingsTopic}, Batch: b.Encode()}},
	})
	if store.CodeOf(err) == store.CodeCommitTimeout {
		return nil // if the records are missing, they are still due at the next call
	}
	if err != nil {
		return err
	}
	return s.readSettingsTopic(ctx, acks[0].LastOffset+1)
}

// checkMayShareKeyCounts warns at startup if this server may not read or write the settings topic. readErr is the
// result of reading it. Kafka reveals the permissions only for a topic that exists, so a server that may not create it
// warns at its first write instead.
func (s *Store) checkMayShareKeyCounts(ctx context.Context, readErr error) {
	if readErr != nil {
		s.warnOfCountingAlone(ctx, readErr)
		return
	}

	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(settingsTopic)}}
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil || len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0 {
		return
	}

	// A negative value means that the broker does not report the permissions.
	if allowed := resp.Topics[0].AuthorizedOperations; allowed >= 0 && allowed&(1<<kmsg.ACLOperationWrite) == 0 {
		write := topicACL("Write", settingsTopic)
		s.warnOfCountingAlone(ctx, write.explainAuthorizationError(write.deniedErr))
	}
}

func (s *Store) warnOfCountingAlone(ctx context.Context, reason error) {
	s.countingAloneWarning.Do(func() {
		s.log.WarnContext(ctx, "this gateway counts idempotency keys alone, and only since it started, "+
			"so its warning and --kafka-max-keys can come too late; "+
			"to share the counts, it must be able to read and write the topic "+settingsTopic, slog.Any("reason", reason))
	})
}
