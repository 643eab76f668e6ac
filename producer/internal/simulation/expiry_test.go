package simulation

import (
	"testing/synctest"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// expireProducers expires all producers of a partition. Each leaves a tombstone with its last sequence, from which the
// client can still learn whether a batch is stored.
func (w *world) expireProducers(partition int) {
	synctest.Wait()
	list, err := w.operator.PartitionProducers(w.ctx, inputTopic, partition, producer.Page{})
	w.must(err)
	for _, p := range list.Items {
		w.stepf("partition %d: producer %d expires", partition, p.PID)
		w.must(w.operator.ExpireProducer(w.ctx, inputTopic, partition, p.PID))
	}
}

// forgetProducer makes a partition drop even the producer's tombstone, so that the outcome of a batch whose response
// was lost stays unknown. The engine keeps only one tombstone, so it is enough to expire a newer producer as well.
func (w *world) forgetProducer(partition int) {
	w.stepf("partition %d forgets the producer", partition)
	w.locked(func() { w.forgotten[partition] = true })
	id, err := w.operator.AllocateProducer(w.ctx)
	w.must(err)
	rec := w.register(&record{kind: good, partition: partition, size: 10, byOperator: true})

	content := rec.toSend()
	var b batch.Builder
	b.Add(&batch.Record{
		Key: content.Key, KeyForm: batch.FormText, Value: content.Value, ValueForm: batch.FormText,
		Headers: content.Headers, Timestamp: batch.NoTimestamp,
	})

	response, err := w.operator.AppendBatch(w.ctx, inputTopic, partition, producer.BatchOptions{Sequence: &producer.Sequence{PID: id.PID, Epoch: id.Epoch}},
		b.Build().Bytes)

	w.must(err)
	w.noteOutcome(rec, producer.Ack{Offset: *response.BaseOffset}, nil)
	w.expireProducers(partition)

	// Listing the producers applies the limit on tombstones now, instead of at the engine's next sweep.
	_, err = w.operator.PartitionProducers(w.ctx, inputTopic, partition, producer.Page{})
	w.must(err)
}
