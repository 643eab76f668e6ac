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
		Fenced:  func(int, error) { fmt.Println("lost") },
	}

	client, err := producer.NewClient(os.Args[1])
	if err := errors.Join(err, json.Unmarshal([]byte(os.Args[3]), &c)); err != nil {
		log.Fatal(err)
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	go readOutcomesFromStdin()
	fmt.Println("ready")
	if err := c.Run(ctx, client, handleRecords); err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}
