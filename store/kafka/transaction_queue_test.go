package kafka

import (
	"fmt"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store"
)

func TestStalledBatchAndItsSuccessorsWaitBehindHealthyPartitions(t *testing.T) {
	var queues transactionQueues
	var key transactionQueueKey
	add := func(topic string, seq int64) {
		a := store.Append{Partition: store.Partition{Topic: topic}, Producer: &store.ProducerSeq{BaseSeq: seq}}
		queues.add(key, &transactionJob{ctx: t.Context(), unit: &store.Unit{Appends: []store.Append{a}}})
	}

	add("down", 0)
	add("down", 1)
	failed := queues.take(key)
	add("down", 2)
	add("healthy", 0)
	add("down", 3)

	for _, job := range failed {
		job.stalled = true
	}
	queues.putBack(key, failed)

	for _, want := range [][]string{{"healthy 0"}, {"down 0", "down 1", "down 2", "down 3"}} {
		var got []string
		for _, job := range queues.take(key) {
			a := &job.unit.Appends[0]
			got = append(got, fmt.Sprintf("%s %d", a.Partition.Topic, a.Producer.BaseSeq))
		}
		if !slices.Equal(got, want) {
			t.Errorf("the next transaction has %q, want %q", got, want)
		}
	}
}
