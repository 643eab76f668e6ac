package consumer_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

func TestWorkersReturnAtTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := p.CloseTopic(ctx, "in"); err != nil {
			t.Fatal(err)
		}

		var mu sync.Mutex
		got := map[int][]string{}
		c := consumer.Consumer{Topic: "in", Name: "c", Workers: 6, MaxRecords: 10}
		if err := c.Run(ctx, p.Client(), func(_ context.Context, records []producer.Stored) error {
			mu.Lock()
			defer mu.Unlock()
			for _, r := range records {
				got[*r.Partition] = append(got[*r.Partition], string(r.Value))
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		wantInOrder(t, got)
	})
}

func TestWorkerComesBeforeItsStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var writer sync.WaitGroup
		defer writer.Wait()

		writer.Go(func() {
			time.Sleep(100 * time.Millisecond)
			p.Send(ctx, producer.Record{Topic: "chat.1", Value: []byte("Hello")})
		})

		var got string
		c := consumer.Consumer{Topic: "chat.1", Name: "c"}
		err := c.Run(ctx, p.Client(), func(ctx context.Context, records []producer.Stored) error {
			got += string(records[0].Value)
			return p.CloseTopic(ctx, "chat.1")
		})
		if err != nil || got != "Hello" {
			t.Errorf("the handler got %q and Run = %v, want Hello and nil", got, err)
		}
	})
}
