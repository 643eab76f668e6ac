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

func TestRestartedWorkerUsesTheNewPartitionCount(t *testing.T) {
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
		c, p := consumer.Consumer{Topic: "in", Name: "c"}, v.newProducer()
		if err := c.Transact(t.Context(), p, handle); !errors.Is(err, producer.CodeUnknownPartition) {
			t.Fatalf("the first run: got %v, want unknown-partition", err)
		}

		v.must(c.Transact(t.Context(), p, handle))
		v.wantRecords("out", 8)
	})
}
