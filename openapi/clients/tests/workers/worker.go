//go:build ignore

// Command worker is the Go consumer in the test scenarios that the Go, Python and TypeScript clients share. The
// test driver controls it through stdin and stdout; stage.py describes the arguments and the line protocol.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

var (
	calls   atomic.Int64
	waiting sync.Map // maps the number of each in-flight handler call to the channel that receives its outcome
)

// handleRecords prints each record, and blocks until the test driver replies with success or failure. It
// ignores its context, like a hung handler, because the Python and TypeScript workers in the same scenarios
// cannot cancel a handler call.
func handleRecords(_ context.Context, records []producer.Stored) error {
	for _, r := range records {
		number := calls.Add(1)
		outcome := make(chan bool)
		waiting.Store(number, outcome)
		fmt.Println("call", number, *r.Partition, r.Offset, string(r.Key))
		if !<-outcome {
			return errors.New("the scenario refuses it")
		}
	}
	return nil
}

// transformOptions say what a transactional worker makes of each record. stage.py describes them.
type transformOptions struct {
	Results string
	Padding int
}

func (o transformOptions) resultOf(r producer.Stored) producer.Record {
	topic, value := strings.ReplaceAll(o.Results, "{key}", string(r.Key)), r.Value
	if o.Padding > 0 {
		value = fmt.Appendf(nil, "%q", string(r.Key)+strings.Repeat(" ", o.Padding))
	}
	return producer.Record{Topic: topic, Value: value, ValueFormat: r.ValueFormat}
}

// transform runs a transactional worker that stores one result for each record.
func transform(ctx context.Context, c *consumer.Consumer, options transformOptions) error {
	p, err := producer.New(os.Args[1])
	if err != nil {
		return err
	}

	return c.Transact(ctx, p, func(ctx context.Context, tx *producer.Tx, records []producer.Stored) error {
		for _, r := range records {
			if err := tx.Send(options.resultOf(r)); err != nil {
				return err
			}
		}
		return handleRecords(ctx, records)
	})
}

func readOutcomesFromStdin() {
	for {
		var number int64
		var word string
		if _, err := fmt.Scanln(&number, &word); err != nil {
			os.Exit(1)
		}
		outcome, _ := waiting.LoadAndDelete(number)
		outcome.(chan bool) <- word == "ok"
	}
}

func main() {
	c := consumer.Consumer{
		Topic:   os.Args[2],
		Name:    "c",
		Trimmed: func(_ int, records int64) { fmt.Println("trimmed", records) },
		Fenced: func(_ int, err error) {
			fmt.Println("lost")
			log.Print("a commit was fenced: ", err)
		},
	}

	var extra transformOptions
	options := []byte(os.Args[3])
	client, err := producer.NewClient(os.Args[1])
	if err := errors.Join(err, json.Unmarshal(options, &c), json.Unmarshal(options, &extra)); err != nil {
		log.Fatal(err)
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	go readOutcomesFromStdin()
	fmt.Println("ready")
	if extra.Results != "" {
		err = transform(ctx, &c, extra)
	} else {
		err = c.Run(ctx, client, handleRecords)
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}
