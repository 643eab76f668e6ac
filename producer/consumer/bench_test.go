package consumer_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
	"github.com/oncelog/oncelog/producer/internal/served"
)

// BenchmarkWorker measures the time per record of a worker with a backlog, whose server runs in the same process.
func BenchmarkWorker(b *testing.B) {
	for _, kind := range []struct {
		name     string
		consumer consumer.Consumer
		sends    bool
	}{
		{name: "serial"},
		{name: "retries", consumer: consumer.Consumer{RetryDelay: time.Second}},
		{name: "concurrent", consumer: consumer.Consumer{Concurrency: 16}},
		{name: "sends", sends: true},
	} {
		b.Run(kind.name, func(b *testing.B) {
			p, c := newProducerWithBacklog(b), kind.consumer
			c.Topic, c.Name = "in", "c"
			handle := func(ctx context.Context, records []producer.Stored) error {
				if kind.sends {
					return copyRecords(ctx, p, records)
				}
				return nil
			}

			b.ReportAllocs()
			b.ResetTimer()
			if err := errors.Join(c.Run(b.Context(), p.Client(), handle), p.Close(b.Context())); err != nil {
				b.Fatal(err)
			}
		})
	}
}

// newProducerWithBacklog starts a server whose topic "in" has b.N records, and is closed.
func newProducerWithBacklog(b *testing.B) *producer.Producer {
	b.Helper()
	p, err := producer.New(served.Topics(b, 1, "in", "out"))
	if err != nil {
		b.Fatal(err)
	}

	record := producer.Record{Topic: "in", Value: make([]byte, 100)}
	for range b.N {
		p.Send(b.Context(), record)
	}
	if err := p.CloseTopic(b.Context(), "in"); err != nil {
		b.Fatal(err)
	}
	return p
}

// copyRecords sends each record's value to the topic "out", and waits for the results.
func copyRecords(ctx context.Context, p *producer.Producer, records []producer.Stored) error {
	sent := make([]producer.Future, len(records))
	for i := range records {
		sent[i] = p.Send(ctx, producer.Record{Topic: "out", Value: records[i].Value})
	}

	for _, f := range sent {
		if _, err := f.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}
