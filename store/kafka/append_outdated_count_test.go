package kafka_test

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/storetest"
)

// A proxy can repeat a request at another gateway while the first copy is still on its way to the broker. Neither the
// client nor that gateway knows of the first copy, so a refusal of the outdated count would have the batch stored twice.
func TestStalledBatchIsStoredOnceAlthoughItsTopicGrows(t *testing.T) {
	t.Parallel()
	first, stall := openWithStall(t, kmsg.Produce)
	second := open(t)
	p := newNumberingProducer(t, second)
	added := store.Partition{Topic: p.partition.Topic, Number: 1}
	send := func(gateway store.Engine, to store.Partition, partitionCount int, seq int64) error {
		_, err := storetest.Append(t.Context(), gateway, "", store.Append{
			Partition:      to,
			PartitionCount: partitionCount,
			Producer:       &store.ProducerSeq{ID: p.id, BaseSeq: seq},
			Batch:          storetest.Texts("stalled"),
		})
		return err
	}

	endStall := stall.begin(t)
	firstCopy := make(chan error, 1)
	go func() { firstCopy <- send(first, p.partition, 1, 2) }()
	for stall.take(kmsg.Produce) == 0 && len(firstCopy) == 0 {
		time.Sleep(time.Millisecond)
	}

	grow := func(t store.Topic) (store.Topic, error) { t.Partitions = 2; return t, nil }
	if _, err := second.UpdateTopic(t.Context(), added.Topic, grow); err != nil {
		t.Fatal(err)
	}
	err := send(second, p.partition, 1, 2)
	if store.CodeOf(err) == store.CodeOffsetMismatch {
		err = send(second, added, 2, 0) // a client routes a refused batch again
	}

	endStall()
	if err := errors.Join(err, <-firstCopy); err != nil {
		t.Fatal(err)
	}

	p.wantStored("0", "1", "stalled")
	if again := readValues(t, second, added); len(again) > 0 {
		t.Errorf("the added partition has %q, want no second copy", again)
	}
}
