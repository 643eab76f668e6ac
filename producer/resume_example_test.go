package producer_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// A program sends its whole input on every run. The second run skips what the first has stored.
func ExampleWithResume() {
	url, stop := startServer()
	defer stop()
	ctx := context.Background()
	run := func(input ...string) error {
		p, err := producer.New(url, producer.WithName("importer"), producer.WithResume())
		if err != nil {
			return err
		}
		if _, _, err := p.Client().PutTopic(ctx, "lines", openapi.PutTopicRequest{}); err != nil {
			return errors.Join(err, p.Close(ctx))
		}

		for _, line := range input {
			ack, err := p.Send(ctx, producer.Record{Topic: "lines", Value: []byte(line)}).Wait(ctx)
			if err != nil {
				break // Close returns the cause.
			}
			fmt.Println(line, "duplicate:", ack.Duplicate)
		}
		return p.Close(ctx)
	}

	if err := errors.Join(run("one", "two"), run("one", "two", "three")); err != nil {
		fmt.Println(err)
	}
	// Output:
	// one duplicate: false
	// two duplicate: false
	// one duplicate: true
	// two duplicate: true
	// three duplicate: false
}
