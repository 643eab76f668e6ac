package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/oncelog/oncelog/producer"
)

var errRecordsLost = errors.New("the server has lost records that it had confirmed, " +
	"or the topic was deleted and created again")

// A lossDetector decides whether a producer had to restart its sequence numbers because acknowledged records are
// gone. A single server has a separate error for a producer that has merely expired. But Kafka forgets an idle producer
// without a trace, so after a quiet period a gateway gives the same response as after a loss.
type lossDetector struct {
	client  *producer.Client
	topicID string // "" if the first append creates the topic
	retries retryFlags

	mu sync.Mutex
	// Both maps are indexed by partition.
	lastAckedOffsets map[int]int64
	expectedSeqs     map[int]int64 // from the latest out-of-order error
}

func newLossDetector(client *producer.Client, topicID string, retries retryFlags) *lossDetector {
	return &lossDetector{
		client:           client,
		topicID:          topicID,
		retries:          retries,
		lastAckedOffsets: map[int]int64{},
		expectedSeqs:     map[int]int64{},
	}
}

func (d *lossDetector) noteAck(ack producer.Ack) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lastAckedOffsets[ack.Partition] = max(d.lastAckedOffsets[ack.Partition], ack.Offset)
}

func (d *lossDetector) noteAttempt(a *producer.Attempt) {
	if a.Err == nil || a.Err.Problem == nil || a.Err.Problem.ExpectedSeq == nil {
		return
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.expectedSeqs[a.Partition] = *a.Err.Problem.ExpectedSeq
}

// checkReset fails if a reset shows that records are lost, or if that cannot be checked.
func (d *lossDetector) checkReset(ctx context.Context, r *producer.Reset, hasStoredBatches bool) error {
	if r.Reason == producer.ResetUnknownID && hasStoredBatches {
		return errRecordsLost
	}
	if r.Reason != producer.ResetGap {
		return nil
	}

	var isOnlyForgotten bool
	err := d.retries.retry(ctx, func() (err error) {
		isOnlyForgotten, err = d.hasKafkaOnlyForgottenProducer(ctx, r)
		return err
	})
	if err != nil {
		return fmt.Errorf("the server no longer knows this producer, and its records could not be checked: %w", err)
	}
	if !isOnlyForgotten {
		return errRecordsLost
	}
	return nil
}

// hasKafkaOnlyForgottenProducer reports whether the server is a gateway that knows nothing of the producer, although
// the partition is still the same, and still extends past the last acknowledged record. The length of the pause would
// not tell, because a gateway may be unable to read the brokers' expiry.
func (d *lossDetector) hasKafkaOnlyForgottenProducer(ctx context.Context, r *producer.Reset) (bool, error) {
	d.mu.Lock()
	lastAckedOffset, expectedSeq := d.lastAckedOffsets[r.Partition], d.expectedSeqs[r.Partition]
	d.mu.Unlock()
	if expectedSeq > 0 {
		return false, nil // the server knows the producer's older batches, and lacks the newer ones
	}

	version, err := d.client.Version(ctx)
	if isGateway := version.Cluster != ""; err != nil || !isGateway {
		return false, err
	}

	topic, err := d.client.Topic(ctx, r.Topic)
	if isRecreated := d.topicID != "" && topic.ID != d.topicID; err != nil || isRecreated {
		return false, err
	}

	partition, err := d.client.Partition(ctx, r.Topic, r.Partition)
	return partition.NextOffset > lastAckedOffset, err
}
