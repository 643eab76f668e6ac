package consumer_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
)

// transformOneRecord runs a transform through a closed topic with one record.
func (v *virtualServer) transformOneRecord(handle func(*producer.Tx)) {
	v.t.Helper()
	v.send(0, "a")
	v.close()
	p := v.newProducer()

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

func TestIgnoredErrorOfTxSendFailsTheCall(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
		v.send(0, "a")
		v.close()
		p := v.newProducer()
		transact := func(c consumer.Consumer) error {
			c.Topic, c.Name = "in", "c"
			return c.Transact(t.Context(), p, func(_ context.Context, tx *producer.Tx, _ []producer.Stored) error {
				_ = tx.Send(producer.Record{Topic: "deleted"})
				return nil
			})
		}

		if err := transact(consumer.Consumer{}); !errors.Is(err, producer.CodeUnknownTopic) {
			t.Errorf("Transact = %v, want unknown-topic", err)
		}
		v.wantCommitted(0)

		v.must(transact(consumer.Consumer{DeadLetterTopic: "out", MaxAttempts: 1}))
		if letters := v.records("out"); len(letters) != 1 {
			t.Errorf("got %d dead letters, want 1", len(letters))
		}
	})
}

func TestProgramsWithOneMemberShareTheWork(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
		const records, perCall = 300, 10
		v.send(0, keys(records, records)...)
		v.close()

		var calls atomic.Int64
		var programs errgroup.Group
		for range 2 {
			c := consumer.Consumer{Topic: "in", Name: "c", Member: "billing", MaxRecords: perCall}
			programs.Go(func() error {
				return c.Run(t.Context(), v.Client, func(_ context.Context, batch []producer.Stored) error {
					if calls.Add(int64(len(batch))) > records+2*perCall {
						return errors.New("more is repeated than the second program's start explains")
					}
					time.Sleep(300 * time.Millisecond)
					return nil
				})
			})
			time.Sleep(time.Second)
		}

		v.must(programs.Wait())
		v.wantCommitted(records)
	})
}
