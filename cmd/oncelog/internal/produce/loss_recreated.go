package produce

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/paging"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/transfer"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// This file looks for acknowledged records where the producer sees no gap in its sequence numbers. That is so if the
// topic was created again or restored, and the records now go to other partitions than before.

// findsRecordsMissing reports whether the server shows that an acknowledged record is gone. A failed lookup shows
// nothing, and must not fail a command whose records are all acknowledged.
func (d *lossDetector) findsRecordsMissing(ctx context.Context, name string) bool {
	d.mu.Lock()
	lastAcked := maps.Clone(d.lastAcked)
	d.mu.Unlock()
	if len(lastAcked) == 0 {
		return false
	}

	topic, err := d.client.Topic(ctx, name)
	if err != nil {
		return false
	}
	isRecreated := d.isRecreated(&topic)
	if topic.IsGateway && !isRecreated {
		return false // a broker that lags may report too few partitions or records
	}

	partitions, err := paging.All(func(p producer.Page) ([]openapi.Partition, *string, error) {
		list, err := d.client.TopicBounds(ctx, name, p)
		return list.Items, list.NextPageToken, err
	})
	if err != nil {
		return false
	}

	// A new topic alone proves no loss, because it may have been created before the first line arrived.
	for partition, last := range lastAcked {
		isBeyondEnd := partition >= len(partitions) || last.offset >= partitions[partition].NextOffset
		if isBeyondEnd || isRecreated && d.findsOtherRecord(ctx, name, partition, last) {
			return true
		}
	}
	return false
}

// findsOtherRecord reports whether another sender's record has the offset of an acknowledged one.
func (d *lossDetector) findsOtherRecord(ctx context.Context, topic string, partition int, acked ackedRecord) bool {
	stored, err := transfer.RecordAt(ctx, d.client, topic, partition, acked.offset)
	return err == nil && stored != nil && summarizeRecord(stored.Key, stored.Value).hash != acked.hash
}

var errTopicRecreated = errors.New("the topic was deleted and created again during the import")

// checkSameTopic is for an import with idempotency keys, which has no sequence numbers that would show a loss. It fails
// if the topic's id has changed since the start. If the lookup fails, it only warns, because all records were
// acknowledged.
func checkSameTopic(ctx context.Context, warnings io.Writer, client *producer.Client, atStart *openapi.Topic) error {
	if atStart.ID == "" {
		return nil // the first append has created the topic
	}

	now, err := client.Topic(ctx, atStart.Name)
	if err != nil {
		fmt.Fprintln(warnings, "oncelog: warning: could not check whether the topic was replaced during the import:", err)
		return nil
	}

	if now.ID != atStart.ID {
		return errTopicRecreated
	}
	return nil
}
