package producer_test

import (
	"context"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestSendsToAMissingTopicShareALookup(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()
		defer closeProducer(t, p)

		var sent []producer.Future
		for range 250 {
			sent = append(sent, p.Send(t.Context(), forUnknownTopic), p.Send(t.Context(), producer.Record{Topic: "other"}))
		}

		for _, f := range sent {
			wantFailure(t, f, producer.CodeUnknownTopic, openapi.NotApplied)
		}
		if got := len(w.requests); got != 3 {
			t.Errorf("got %d requests, want one for each topic, and one for the server's limits", got)
		}
	})
}

func TestTopicIsFoundAtOnceIfTheProgramHasSeenThatItWasMissing(t *testing.T) {
	t.Parallel()
	writes := map[string]writeFunc{
		"Send": writeBySend, "Append": writeByAppend, "Transact": writeByTransact,
		"SendFunc": func(ctx context.Context, p *producer.Producer, r producer.Record) error {
			result := make(chan error, 1)
			p.SendFunc(ctx, r, func(_ producer.Ack, err error) { result <- err })
			return <-result
		},
	}

	forEachWrite(t, writes, func(t *testing.T, w *world, write writeFunc) {
		p, record := w.producer(), producer.Record{Topic: "new", Value: []byte("v")}
		p.Send(t.Context(), record)
		wantErrorContaining(t, write(t.Context(), p, record), producer.CodeUnknownTopic)

		w.createTopic("new")

		noError(t, writeBySend(t.Context(), p, record))
		wantErrorContaining(t, p.Close(t.Context()), producer.CodeUnknownTopic) // of the first record
	})
}

func TestSharedLookupEnds(t *testing.T) {
	t.Parallel()
	for name, create := range map[string]func(*world, *producer.Producer){
		"when the producer's client creates the topic": func(w *world, p *producer.Producer) {
			_, _, err := p.Client().PutTopic(w.t.Context(), "tt", openapi.PutTopicRequest{})
			noError(w.t, err)
		},
		"after 100 ms": func(w *world, _ *producer.Producer) {
			w.createTopic("tt")
			time.Sleep(101 * time.Millisecond)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				p := w.producer()
				defer closeProducer(t, p)
				early := p.Send(t.Context(), forUnknownTopic)

				create(w, p)

				noError(t, writeBySend(t.Context(), p, forUnknownTopic))
				wantFailure(t, early, producer.CodeUnknownTopic, openapi.NotApplied)
			})
		})
	}
}
