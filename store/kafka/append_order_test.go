package kafka

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSequencerForgetsOnlyProducersThatAreIdleForMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s batchSequencer
		// send returns the leader epoch that the sequencer knew for the producer, and then tells it epoch 7.
		send := func(id int64) int32 {
			q, err := s.acquireSendLock(t.Context(), producerPartitionKey{id: id}, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer s.releaseSendLock(q, 0, 7)
			return q.leaderEpoch
		}
		const regular, idle = 1, 2
		send(regular)
		send(idle)

		for minute := range 15 {
			time.Sleep(time.Minute)
			if got := send(regular); got != 7 {
				t.Fatalf("minute %d: a producer that sends each minute has the leader epoch %d, want 7", minute, got)
			}
		}

		if got := send(idle); got != -1 {
			t.Errorf("a producer that was idle for 15 minutes has the leader epoch %d, want it forgotten", got)
		}
	})
}
