package store

import (
	"context"
	"time"
)

// Unsupported returns the refusal of an operation that the engine lacks.
func Unsupported() error {
	return Errorf(CodeUnsupported,
		"the storage engine of this server does not support this; GET /limits lists its capabilities")
}

// NoLocal refuses the operations of [Local]. An engine embeds it for those that it lacks.
type NoLocal struct{}

// CommitEach implements [Local].
func (NoLocal) CommitEach(context.Context, []Unit) ([]Result, error) { return nil, Unsupported() }

// Roll implements [Local].
func (NoLocal) Roll(context.Context, Partition) (PartitionInfo, error) {
	return PartitionInfo{}, Unsupported()
}

// ExpireProducer implements [Local].
func (NoLocal) ExpireProducer(context.Context, Partition, int64) error { return Unsupported() }

// TakeSnapshots implements [Local].
func (NoLocal) TakeSnapshots(context.Context, SnapshotFilter) ([]Snapshot, error) {
	return nil, Unsupported()
}

// Snapshots implements [Local].
func (NoLocal) Snapshots(context.Context, SnapshotFilter) ([]Snapshot, error) {
	return nil, Unsupported()
}

// Snapshot implements [Local].
func (NoLocal) Snapshot(context.Context, Partition, int64, int64, int) (Snapshot, []ProducerState, error) {
	return Snapshot{}, nil, Unsupported()
}

// DeleteSnapshot implements [Local].
func (NoLocal) DeleteSnapshot(context.Context, Partition, int64) error {
	return Unsupported()
}

// VerifySnapshot implements [Local].
func (NoLocal) VerifySnapshot(context.Context, Partition, int64) (SnapshotDiff, error) {
	return SnapshotDiff{}, Unsupported()
}

// Key implements [Local].
func (NoLocal) Key(context.Context, string, string, string) (Partition, Ack, error) {
	return Partition{}, Ack{}, Unsupported()
}

// Erase implements [Local].
func (NoLocal) Erase(context.Context, Erasure) (erased int, err error) { return 0, Unsupported() }

// Tidy implements [Local].
func (NoLocal) Tidy(context.Context) error { return Unsupported() }

// Backup implements [Local].
func (NoLocal) Backup(context.Context, BackupRequest) (*Backup, error) {
	return nil, Unsupported()
}

// Stats implements [Local].
func (NoLocal) Stats() Stats { return Stats{DiskFree: -1} }

// CloseTopic implements [Local].
func (NoLocal) CloseTopic(context.Context, string) (Topic, error) {
	return Topic{}, Unsupported()
}

// RenewTopic implements [Local].
func (NoLocal) RenewTopic(context.Context, string) (Topic, error) {
	return Topic{}, Unsupported()
}

// CreateStream implements [Local].
func (NoLocal) CreateStream(context.Context, string, Config) (Topic, error) {
	return Topic{}, Unsupported()
}

// WriterState implements [Local].
func (NoLocal) WriterState(context.Context, string, string) (WriterState, error) {
	return WriterState{}, Unsupported()
}

// ProducerBlocks implements [Local].
func (NoLocal) ProducerBlocks(context.Context, ProducerBlockQuery) (ProducerBlockPage, error) {
	return ProducerBlockPage{}, Unsupported()
}

// OnTopicDeleted implements [Local].
func (NoLocal) OnTopicDeleted(func(topic string)) {}

// NoCluster refuses the operations of [Cluster], and passes its checks. An engine without a cluster embeds it.
type NoCluster struct{}

// OffsetAt implements [Cluster].
func (NoCluster) OffsetAt(context.Context, Partition, time.Time) (int64, error) {
	return 0, Unsupported()
}

// EstimateKeys implements [Cluster].
func (NoCluster) EstimateKeys() (keys, limit int64) { return 0, 0 }

// TopicBounds implements [Cluster].
func (NoCluster) TopicBounds(context.Context, string) ([]Bounds, error) {
	return nil, Unsupported()
}

// TopicPartitions implements [Cluster].
func (NoCluster) TopicPartitions(context.Context, string, int, int) ([]PartitionInfo, error) {
	return nil, Unsupported()
}

// TopicTotals implements [Cluster].
func (NoCluster) TopicTotals(context.Context, []string) (map[string]TopicTotals, error) {
	return nil, Unsupported()
}

// EachConsumer implements [Cluster].
func (NoCluster) EachConsumer(context.Context, func(*Topic, *Consumer)) error {
	return Unsupported()
}

// SwapSetting implements [Cluster].
func (NoCluster) SwapSetting(context.Context, Setting, []byte) (swapped bool, err error) {
	return false, Unsupported()
}

// CreateSetting implements [Cluster].
func (NoCluster) CreateSetting(context.Context, Setting) (created bool, err error) {
	return false, Unsupported()
}

// TopicOffsetsAt implements [Cluster].
func (NoCluster) TopicOffsetsAt(context.Context, string, time.Time) ([]int64, error) {
	return nil, Unsupported()
}

// NeedsTransaction implements [Cluster].
func (NoCluster) NeedsTransaction(*Append) bool { return false }

// BrokerFaults implements [Cluster].
func (NoCluster) BrokerFaults() []BrokerFault { return nil }

// CheckKeysOutlast implements [Cluster].
func (NoCluster) CheckKeysOutlast(string, time.Duration) error { return nil }
