package consumer_test

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

// shrinkOutput replaces the topic "out", which has two partitions, with one that has only one.
func (v *virtualServer) shrinkOutput() {
	v.must(v.DeleteTopic(v.t.Context(), "out"))
	v.createTopic("out", 1)
}

func TestDeadLettersOutliveATopicWithMorePartitions(t *testing.T) {
	for _, concurrency := range []int{1, 4} {
		withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
			v.send(0, keys(8, 8)...)
			v.close()

			shrinkOnce := sync.OnceFunc(v.shrinkOutput)
			c := consumer.Consumer{Topic: "in", Name: "c", Concurrency: concurrency, DeadLetterTopic: "out", MaxAttempts: 1}
			v.must(c.Run(t.Context(), v.Client, func(context.Context, []producer.Stored) error {
				shrinkOnce()
				return errors.New("sorry")
			}))
			v.wantRecords("out", 8)
		})
	}
}

func TestTransformOutlivesATopicWithMorePartitions(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
		v.send(0, keys(8, 8)...)
		v.close()

		shrinkOnce := sync.OnceFunc(v.shrinkOutput)
		handle := func(_ context.Context, tx *producer.Tx, records []producer.Stored) (err error) {
			for _, r := range records {
				err = errors.Join(err, tx.Send(producer.Record{Topic: "out", Key: r.Key}))
			}
			shrinkOnce()
			return err
		}
		c := consumer.Consumer{Topic: "in", Name: "c"}
		v.must(c.Transact(t.Context(), v.newProducer(), handle))
		v.wantRecords("out", 8)
	})
}

func TestTransformStopsIfThePartitionIsStillMissing(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
		v.send(0, keys(1, 1)...)
		v.close()

		calls := 0
		c, p := consumer.Consumer{Topic: "in", Name: "c"}, v.newProducer()
		err := c.Transact(t.Context(), p, func(_ context.Context, tx *producer.Tx, _ []producer.Stored) error {
			calls++
			return tx.Send(producer.Record{Topic: "out", Partition: new(2)})
		})
		if !errors.Is(err, producer.CodeUnknownPartition) || calls != 2 {
			t.Errorf("got %v after %d calls, want unknown-partition after 2", err, calls)
		}
	})
}
