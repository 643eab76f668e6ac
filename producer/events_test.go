package producer_test

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
)

func TestOutcomeLendsItsLastRecordOnlyToTheHook(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var outcomes []producer.BatchOutcome
		var last producer.Record
		var ack producer.Ack
		p := w.producer(producer.WithLinger(time.Minute), producer.WithBatchBytes(1000), producer.WithHook(func(event any) {
			if outcome, ok := event.(producer.BatchOutcome); ok {
				outcomes = append(outcomes, outcome)
				last, ack = outcome.LastRecord()
			}
		}))

		p.Send(t.Context(), producer.Record{Topic: "t", Partition: new(0), Value: []byte("first")})
		p.Send(t.Context(), producer.Record{Topic: "t", Partition: new(0), Key: []byte("k"), Value: []byte("last")})
		closeProducer(t, p)

		if len(outcomes) != 1 || outcomes[0].PayloadBytes != len("first"+"k"+"last") {
			t.Fatalf("got %+v, want one batch with 10 bytes", outcomes)
		}
		if string(last.Key) != "k" || string(last.Value) != "last" || ack.Offset != 1 {
			t.Errorf("got %q and %q at offset %d, want the second record", last.Key, last.Value, ack.Offset)
		}
		if kept, _ := outcomes[0].LastRecord(); kept.Value != nil {
			t.Errorf("the event still has %q after the hook", kept.Value)
		}
	})
}
