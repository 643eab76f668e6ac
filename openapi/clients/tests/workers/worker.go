//go:build ignore

// Command worker is the Go consumer in the test scenarios that the Go, Python and TypeScript clients share. The
// test driver controls it through stdin and stdout; stage.py describes the arguments and the line protocol.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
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
func (o handlerOptions) handleRecords(_ context.Context, records []producer.Stored) error {
	for _, r := range records {
		number := calls.Add(1)
		outcome := make(chan bool)
		waiting.Store(number, outcome)
		fmt.Println("call", number, *r.Partition, r.Offset, string(r.Key))
		if <-outcome {
			continue
		}

		if o.ChangesRecords {
			clear(r.Key)
			clear(r.Value)
			clear(r.Headers)
		}
		return errors.New("the scenario refuses it")
	}
	return nil
}

// handlerOptions say what a handler does with each record. stage.py describes them.
type handlerOptions struct {
	Results        string
	Padding        int
	Writer         *struct{ Topic, URL, Name string }
	ChangesRecords bool
}

func (o handlerOptions) resultOf(r producer.Stored, topicPattern string) producer.Record {
	topic, value := strings.ReplaceAll(topicPattern, "{key}", string(r.Key)), r.Value
	if o.Padding > 0 {
		value = fmt.Appendf(nil, "%q", string(r.Key)+strings.Repeat(" ", o.Padding))
	}
	return producer.Record{Topic: topic, Value: value, ValueFormat: r.ValueFormat, Headers: r.Headers}
}

// write stores the copy of a record in the way that the record's key names.
func write(ctx context.Context, p *producer.Producer, r producer.Stored, result producer.Record) (err error) {
	switch string(r.Key) {
	case "send":
		_, err = p.Send(ctx, result).Wait(ctx)
	case "unawaited":
		p.Send(ctx, result)
	case "append":
		_, err = p.Append(ctx, result, strconv.FormatInt(r.Offset, 10))
	default:
		err = p.Transact(ctx, func(tx *producer.Tx) error { return tx.Send(result) })
	}
	return err
}

// runWithWriter runs a worker whose handler copies each record with a producer of its own.
func runWithWriter(ctx context.Context, c *consumer.Consumer, client *producer.Client, options handlerOptions) error {
	p, err := producer.New(cmp.Or(options.Writer.URL, os.Args[1]), producer.WithName(options.Writer.Name))
	if err != nil {
		return err
	}

	return c.Run(ctx, client, func(ctx context.Context, records []producer.Stored) error {
		if err := options.handleRecords(ctx, records); err != nil {
			return err
		}
		for _, r := range records {
			if err := write(ctx, p, r, options.resultOf(r, options.Writer.Topic)); err != nil {
				return err
			}
		}
		return nil
	})
}

// transform runs a transactional worker that stores one result for each record.
func transform(ctx context.Context, c *consumer.Consumer, options handlerOptions) error {
	p, err := producer.New(os.Args[1])
	if err != nil {
		return err
	}

	return c.Transact(ctx, p, func(ctx context.Context, tx *producer.Tx, records []producer.Stored) error {
		for _, r := range records {
			if err := tx.Send(options.resultOf(r, options.Results)); err != nil {
				return err
			}
		}
		return options.handleRecords(ctx, records)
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

	var extra handlerOptions
	options := []byte(os.Args[3])
	client, err := producer.NewClient(os.Args[1])
	if err := errors.Join(err, json.Unmarshal(options, &c), json.Unmarshal(options, &extra)); err != nil {
		log.Fatal(err)
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	go readOutcomesFromStdin()
	fmt.Println("ready")
	switch {
	case extra.Results != "":
		err = transform(ctx, &c, extra)
	case extra.Writer != nil:
		err = runWithWriter(ctx, &c, client, extra)
	default:
		err = c.Run(ctx, client, extra.handleRecords)
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}
