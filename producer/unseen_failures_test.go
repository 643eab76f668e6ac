package producer_test

import (
	"context"
	"log/slog"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
)

// Send itself rejects the first of these records, and the server the second, once batches are limited to 100 bytes.
var (
	forUnknownTopic = producer.Record{Topic: "tt"}
	overTheLimit    = producer.Record{Topic: "t", Partition: new(0), Value: make([]byte, 200)}
)

func TestCloseReturnsTheFirstUncheckedFailure(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		log, ctx := logtest.Capture(t), t.Context()
		w.limitBatches(100)
		p := w.producer()

		// A failure that the program has seen is neither counted nor named, however often it looks.
		wantFailure(t, p.Send(ctx, producer.Record{}), producer.CodeInvalidArgument, openapi.NotApplied)
		p.Send(ctx, forUnknownTopic)
		p.Send(ctx, overTheLimit)
		p.Send(ctx, rec("stored"))
		checked := p.Send(ctx, overTheLimit)
		for range 2 {
			wantFailure(t, checked, producer.CodeTooLarge, openapi.NotApplied)
		}

		if err := p.Flush(ctx); err != nil {
			t.Error(err)
		}
		wantErrorContaining(t, p.Close(ctx), producer.CodeUnknownTopic, "/topics/tt")
		closeProducer(t, p)
		log.Want(`records=2 topic=tt error="GET /topics/tt: unknown-topic`)
	})
}

func TestCloseReturnsAnUncheckedRefusalWhateverTheLogger(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		log := logtest.Capture(t)
		w.limitBatches(100)
		p := w.producer(producer.WithLogger(slog.New(slog.DiscardHandler)))

		p.Send(t.Context(), overTheLimit)

		wantErrorContaining(t, p.Close(t.Context()), producer.CodeTooLarge)
		log.Want()
	})
}

func TestCloseWarnsOfRecordsThatItDrops(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		log := logtest.Capture(t)
		p := w.producer()

		sendAll(p, 0, 3)

		ended, end := context.WithCancel(t.Context())
		end()
		_ = p.Close(ended)
		log.Want(`records=3 topic=t error="closed`)
	})
}

func TestCloseIsQuietIfFlushHasReturnedAFatalError(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		log := logtest.Capture(t)
		w.limitBatches(100)
		p := w.producer(producer.WithName("a"))

		p.Send(t.Context(), overTheLimit)
		_ = p.Flush(t.Context())
		log.Want(stoppedWarning)

		_ = p.Close(t.Context())
		log.Want()
	})
}

func TestCloseIsQuietIfErrorsAreHandled(t *testing.T) {
	ctx := context.WithoutCancel(t.Context()) // A channel from outside a bubble would stop its clock.
	for name, c := range map[string]struct {
		options []producer.Option
		program func(*producer.Producer)
	}{
		"no failure": {program: func(p *producer.Producer) { sendAll(p, 0, 3) }},
		"Wait": {program: func(p *producer.Producer) {
			_, _ = p.Send(ctx, forUnknownTopic).Wait(ctx)
			_, _ = p.Send(ctx, overTheLimit).Wait(ctx)
		}},
		"SendFunc": {program: func(p *producer.Producer) {
			p.SendFunc(ctx, forUnknownTopic, func(producer.Ack, error) {})
			p.SendFunc(ctx, overTheLimit, func(producer.Ack, error) {})
		}},
		"CloseTopic": {program: func(p *producer.Producer) {
			p.Send(ctx, overTheLimit)
			_ = p.CloseTopic(ctx, "t")
		}},
		"Wait after Flush": {program: func(p *producer.Producer) {
			sent := p.Send(ctx, overTheLimit)
			_ = p.Flush(ctx)
			_, _ = sent.Wait(ctx)
		}},
		"hook": {
			[]producer.Option{producer.WithHook(func(any) {})},
			func(p *producer.Producer) { p.Send(ctx, overTheLimit) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				log := logtest.Capture(t)
				w.limitBatches(100)
				p := w.producer(c.options...)

				c.program(p)
				closeProducer(t, p)

				log.Want()
			})
		})
	}
}
