package kafka

import (
	"context"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
)

// On a topic with LogAppendTime, Kafka's response to a duplicate looks like that to a new batch. Fetching every batch to
// compare it would double the requests, so the gateway compares only those whose response suggests an earlier append.

const (
	// maxBrokerClockLag is how far a broker's clock may be behind before new batches are compared too.
	maxBrokerClockLag = time.Second
	// recentOffsetsPeriod is how long an acknowledged offset is remembered at least. It exceeds maxBrokerClockLag.
	recentOffsetsPeriod = 2 * time.Second
)

// mayBeUnreportedDuplicate reports whether ack seems to be that of an earlier append, although Kafka has not said so.
// That is the case if it is older than the request, or if this gateway has just acknowledged the same offset.
func (s *Store) mayBeUnreportedDuplicate(pending *pendingAppend, ack *store.Ack, sentAt time.Time) bool {
	if !pending.topic.brokerTime || pending.kafkaProducer == noProducer {
		return false
	}

	partition := partitionKey{pending.topic.id, pending.Partition.Number}
	isNewOffset := s.recentOffsets.add(batchLocation{partition, ack.BaseOffset})
	return !isNewOffset || sentAt.Sub(ack.AppendedAt) > maxBrokerClockLag
}

// A batchLocation identifies a stored batch.
type batchLocation struct {
	partitionKey
	offset int64
}

// recentOffsets holds the batches that were acknowledged in the current period and the one before. The zero value is
// ready to use.
type recentOffsets struct {
	mu                sync.Mutex
	current, previous map[batchLocation]bool
}

func (r *recentOffsets) add(at batchLocation) (isNew bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == nil {
		r.current = map[batchLocation]bool{}
	}

	isNew = !r.current[at] && !r.previous[at]
	r.current[at] = true
	return isNew
}

func (r *recentOffsets) beginPeriod(context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current, r.previous = nil, r.current
}
