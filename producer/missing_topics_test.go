package producer_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func writesThatLookUpTheirTopic() map[string]writeFunc {
	return map[string]writeFunc{
		"Send": writeBySend, "Append": writeByAppend, "Transact": writeByTransact,
		"SendFunc": func(ctx context.Context, p *producer.Producer, r producer.Record) error {
			result := make(chan error, 1)
			p.SendFunc(ctx, r, func(_ producer.Ack, err error) { result <- err })
			return <-result
		},
	}
}

func TestTopicIsFoundRightAfterItWasMissing(t *testing.T) {
	t.Parallel()
	forEachWrite(t, writesThatLookUpTheirTopic(), func(t *testing.T, w *world, write writeFunc) {
		p, record := w.producer(), producer.Record{Topic: "new", Value: []byte("v")}
		defer closeProducer(t, p)
		early := p.Send(t.Context(), record)

		w.createTopic("new")

		noError(t, write(t.Context(), p, record))
		wantFailure(t, early, producer.CodeUnknownTopic, openapi.NotApplied)
	})
}

func TestTopicIsFoundWhileAnOlderLookupIsInFlight(t *testing.T) {
	t.Parallel()
	forEachWrite(t, writesThatLookUpTheirTopic(), func(t *testing.T, w *world, write writeFunc) {
		p, record := w.producer(), producer.Record{Topic: "new", Value: []byte("v")}
		defer closeProducer(t, p)
		w.setFaultsByOp(map[string]fault{"topic": {responseDelay: time.Second}})
		early := make(chan error, 1)
		go func() { early <- writeBySend(t.Context(), p, record) }()
		time.Sleep(time.Second / 2)

		w.createTopic("new")

		noError(t, write(t.Context(), p, record))
		wantErrorContaining(t, <-early, producer.CodeUnknownTopic)
	})
}

func TestConcurrentSendsToAMissingTopicShareLookups(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()
		defer closeProducer(t, p)

		var senders sync.WaitGroup
		for range 250 {
			senders.Go(func() {
				wantFailure(t, p.Send(t.Context(), forUnknownTopic), producer.CodeUnknownTopic, openapi.NotApplied)
			})
		}
		senders.Wait()

		w.wantCount("topic", 2) // the first sender's lookup, and one that began after the other calls
	})
}
