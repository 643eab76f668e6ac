package kafka

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
)

// pollInterval is how often the engine looks for new records while somebody waits for them.
const pollInterval = 20 * time.Millisecond

// recordWaiters are the calls that wait for new records. One request looks at the partitions of all of
// them. Long fetches would block the other reads of the same connection.
type recordWaiters struct {
	mu sync.Mutex
	// byPartition has the offset that the end must exceed. A waiter receives one result.
	byPartition map[store.Partition]map[chan error]int64
}

// Wait returns when there is a record at or after one of the offsets; see [store.Engine].
func (s *Store) Wait(ctx context.Context, p store.Partition, offsets ...int64) error {
	last := store.Partition{Topic: p.Topic, Number: p.Number + len(offsets) - 1}
	if _, err := s.lookupPartitionTopic(ctx, last, time.Second); err != nil {
		return err
	}
	result := make(chan error, 1)
	s.waiters.forEachPartition(p, len(offsets), func(i int, waiting map[chan error]int64) { waiting[result] = offsets[i] })
	defer s.waiters.forEachPartition(p, len(offsets), func(_ int, waiting map[chan error]int64) { delete(waiting, result) })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-s.closed:
		return newDrainingError()
	}
}

// forEachPartition calls do with the waiters of n partitions from p on.
func (w *recordWaiters) forEachPartition(p store.Partition, n int, do func(i int, waiting map[chan error]int64)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range n {
		if w.byPartition[p] == nil {
			w.byPartition[p] = map[chan error]int64{}
		}
		if do(i, w.byPartition[p]); len(w.byPartition[p]) == 0 {
			delete(w.byPartition, p)
		}
		p.Number++
	}
}

// wake ends the waits for a partition that now ends at an offset, or that fails with err.
func (w *recordWaiters) wake(p store.Partition, end int64, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for result, offset := range w.byPartition[p] {
		if end > offset || err != nil {
			select {
			case result <- err:
			default: // it has a result
			}
		}
	}
}

// pollEndOffsets looks up the ends of the partitions that have waiters.
func (s *Store) pollEndOffsets(ctx context.Context) {
	s.waiters.mu.Lock()
	partitions := slices.Collect(maps.Keys(s.waiters.byPartition))
	s.waiters.mu.Unlock()
	if len(partitions) == 0 {
		return
	}
	// After a timeout the client closes its connection to the broker, so this is not s.client, which
	// others use. If a broker does not answer, there is an error, but also the answer of the others.
	timeoutCtx, cancel := context.WithTimeout(ctx, time.Second)
	ends, _ := lastStableOffset.listOffsets(timeoutCtx, s.clients[1], partitions...)
	cancel()
	for _, p := range partitions {
		if end, ok := ends[p]; ok {
			s.waiters.wake(p, end, nil)
		} else if _, err := s.lookupPartitionTopic(ctx, p, time.Second); store.CodeOf(err) == store.CodeUnknownTopic {
			s.waiters.wake(p, 0, err)
		}
	}
}
