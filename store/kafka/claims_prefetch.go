package kafka

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
)

// prefetchTimeout limits how long an unresponsive broker delays a claim.
const prefetchTimeout = time.Second

// prefetchLeased loads the records of new leases into the cache, with one Fetch request to each broker. The caller reads
// the partitions one after the other, which would otherwise take hundreds of round trips. Errors are ignored, because
// those reads fetch whatever is missing, and report why they cannot.
//
// t must be the metadata with which the claim has listed the partitions' offsets. That shows that its leaders report
// the true end of their partitions; see [caughtUpLeaders].
func (s *Store) prefetchLeased(ctx context.Context, c *store.Claim, t *topicMetadata, leases []store.Lease) {
	byBroker := map[int32][]store.Lease{}
	for _, lease := range leases {
		l := t.leaders[lease.Partition]
		hasWholePage := func(r *fetchResult) bool {
			return r.from <= lease.NextOffset && lease.NextOffset+int64(c.MaxRecords) <= r.next
		}
		if s.fetches.find(l.key().partitionKey, hasWholePage) == nil {
			byBroker[l.broker] = append(byBroker[l.broker], lease)
		}
	}

	// The deadline of ctx only limits the wait for a lease, and may have passed.
	ctx, cancel := context.WithTimeout(store.OnBehalf(context.WithoutCancel(ctx), c.Principal, nil), prefetchTimeout)
	defer cancel()

	var requests sync.WaitGroup
	for _, ofBroker := range byBroker {
		requests.Go(func() { t.leaders[ofBroker[0].Partition].prefetch(ctx, ofBroker) })
	}
	requests.Wait()
}

// prefetch caches the next records of leased partitions that all have the same broker as l.
func (l partitionLeader) prefetch(ctx context.Context, leases []store.Lease) {
	permit, err := l.acquireLargeResponsePermit(ctx)
	if err != nil {
		return
	}
	defer permit.Leave()

	var partitions []kmsg.FetchRequestTopicPartition
	for _, lease := range leases {
		partitions = append(partitions, l.topic.leaders[lease.Partition].newFetchPartition(lease.NextOffset, maxFetchBytes))
	}

	sentAt := time.Now()
	resp, err := newFetchRequest(l.topic, lastStableOffset, partitions...).RequestWith(ctx, l)
	if err == nil {
		l.cacheFetchedPartitions(resp, partitions, sentAt)
	}
}
