// Command example creates a topic, writes to it and reads from it. It is the first program of docs/go.md.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func main() {
	ctx := context.Background()
	p, err := producer.New("http://127.0.0.1:8080")
	check(err)
	_, _, err = p.Client().PutTopic(ctx, "orders", openapi.PutTopicRequest{})
	check(err)

	order := producer.Record{
		Topic: "orders", Key: []byte("anna"),
		Value: []byte(`{"order":17}`), ValueFormat: producer.FormatJSON,
	}
	_, err = p.Send(ctx, order).Wait(ctx)
	check(err) // it is on disk now, once

	for record, err := range p.Client().Read(ctx, "orders", 0, producer.Read{}) {
		check(err)
		fmt.Println(record.Offset, string(record.Key), string(record.Value))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
