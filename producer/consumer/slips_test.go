package consumer_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
	"github.com/oncelog/oncelog/producer/internal/served"
)

// transformOneRecord runs a transform through a closed topic with one record.
func (v *virtualServer) transformOneRecord(handle func(*producer.Tx)) {
	v.t.Helper()
	v.send(0, "a")
	v.close()
	p, err := producer.New(served.BubbleURL, producer.WithTransport(v))
	v.must(err)

	c := consumer.Consumer{Topic: "in", Name: "c"}
	v.must(c.Transact(v.t.Context(), p, func(_ context.Context, tx *producer.Tx, _ []producer.Stored) error {
		handle(tx)
		return nil
	}))
	v.must(p.Close(v.t.Context()))
}

func TestResultAfterTheHandlerHasReturnedIsRefused(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
		log := logtest.Capture(t)
		lateResult := make(chan error, 1)
		v.transformOneRecord(func(tx *producer.Tx) {
			time.AfterFunc(time.Second, func() { lateResult <- tx.Send(producer.Record{Topic: "out"}) })
		})

		if err := <-lateResult; err == nil {
			t.Error("a late tx.Send has returned nil, want an error")
		}
		log.Want("a Tx was used after its transaction's function had returned")
	})
}

func TestResultForAMissingTopicIsWarnedOfIfTheHandlerIgnoresIt(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
		log := logtest.Capture(t)
		v.transformOneRecord(func(tx *producer.Tx) { _ = tx.Send(producer.Record{Topic: "deleted"}) })

		log.Want("unless the record may be left out\" topic=deleted")
	})
}

// Deployments overlap, so neither worker stops.
func TestWorkersWithOneMemberAreToldOfEachOther(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
		log := logtest.Capture(t)
		v.send(0, keys(300, 300)...)

		var replicas []runningWorker
		for range 2 {
			replicas = append(replicas, v.start(consumer.Consumer{Member: "billing"}, sleepingHandler(20*time.Millisecond)))
			time.Sleep(time.Second)
		}
		time.Sleep(10 * time.Second)

		for _, text := range []string{`member \"billing-0`, "another program probably runs with the same member"} {
			if !log.Contains(text) {
				t.Errorf("the log lacks %q", text)
			}
		}
		for _, w := range replicas {
			if err := w.stop(); !errors.Is(err, context.Canceled) {
				t.Errorf("a worker has ended with %v, want it to run until it is canceled", err)
			}
		}
	})
}
