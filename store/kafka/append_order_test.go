package kafka

import "testing"

func TestSequencerDeletesOnlyIdleQueues(t *testing.T) {
	var s batchSequencer
	lock := func(id int64) *producerSendQueue {
		q, err := s.acquireSendLock(t.Context(), producerPartitionKey{id: id}, 0)
		if err != nil {
			t.Fatal(err)
		}
		return q
	}
	send := func(id int64) *producerSendQueue {
		q := lock(id)
		s.releaseSendLock(q, 0)
		return q
	}

	const regular, idle, inFlight = 1, 2, 3
	queues := map[int64]*producerSendQueue{regular: send(regular), idle: send(idle), inFlight: lock(inFlight)}
	for range 3 {
		s.deleteIdleQueues(t.Context())
		send(regular)
	}
	s.releaseSendLock(queues[inFlight], 0)

	for id, q := range queues {
		if isKept := send(id) == q; isKept != (id != idle) {
			t.Errorf("the queue of producer %d is kept: %t, want only that of producer %d deleted", id, isKept, idle)
		}
	}
}
