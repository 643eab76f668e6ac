package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

var fillMethod = flag.String("fill", "send", "with -operations, how to fill the topic: "+
	"send (a producer's batches), append (a request for each record) or produce (an import's large batches)")

// failEvery makes every tenth record a dead letter, because a server lists only 100,000 of them.
const failEvery = 10

// A fixture is a data directory that turns start from. It stays in -dir, where later runs find it.
type fixture struct {
	name string
	base *fixture // what fill starts from, or nil for an empty store
	fill step
}

var (
	storedEvents      = fixture{name: "events", fill: fillWithEvents}
	storedDeadLetters = fixture{name: "dead-letters", base: &storedEvents, fill: fillWithDeadLetters}
)

// ensureBuilt builds the fixture if it does not exist, and returns its path.
func (f fixture) ensureBuilt(ctx context.Context, records int) (path string, err error) {
	path = filepath.Join(*dir, fmt.Sprintf("%s-%s-%d", f.name, *fillMethod, records))
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		return path, err
	}

	var base string
	if f.base != nil {
		if base, err = f.base.ensureBuilt(ctx, records); err != nil {
			return "", err
		}
	}

	log.Printf("building %s", path)
	return path, withOperationTurn(ctx, *program, records, base, func(ctx context.Context, t *operationTurn) error {
		if err := f.fill(ctx, t); err != nil {
			return err
		}

		// Leave no background work or recovery for the servers that start from the fixture.
		if err := script(`oncelog tidy`)(ctx, t); err != nil {
			return err
		}
		source := t.processes[0]
		if err := errors.Join(source.Process.Signal(syscall.SIGTERM), source.Wait()); err != nil {
			return err
		}
		return os.Rename(filepath.Join(t.dir, "source"), path)
	})
}

func fillWithEvents(ctx context.Context, t *operationTurn) error {
	if err := script(`oncelog topic create events --partitions $PARTITIONS`)(ctx, t); err != nil {
		return err
	}

	switch *fillMethod {
	case "send":
		return fillWithProducer(ctx, t)
	case "append":
		return postEventsToServer(ctx, t.source.address, t.records, plainAppendRequest)
	case "produce":
		return fillWithImport(ctx, t)
	default:
		return fmt.Errorf("-fill must be send, append or produce, not %q", *fillMethod)
	}
}

func fillWithImport(ctx context.Context, t *operationTurn) error {
	var lines []byte
	for number := range t.records {
		lines = append(append(lines, newEvent(number).body...), '\n')
	}
	if err := os.WriteFile(filepath.Join(t.dir, "events.json"), lines, 0o600); err != nil {
		return err
	}
	return script(`oncelog produce events --key-from body:/customer/id <events.json`)(ctx, t)
}

func fillWithProducer(ctx context.Context, t *operationTurn) error {
	p, err := producer.New(t.source.address)
	if err != nil {
		return err
	}
	for number := range t.records {
		e := newEvent(number)
		p.Send(ctx, producer.Record{Topic: "events", Key: []byte(e.customer), Value: e.body})
	}
	return p.Close(ctx)
}

// fillWithDeadLetters runs a worker whose handler fails for some records of the topic events.
func fillWithDeadLetters(ctx context.Context, t *operationTurn) error {
	if err := script(`oncelog topic create failed`)(ctx, t); err != nil {
		return err
	}
	client, err := producer.NewClient(t.source.address)
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()

	// The worker would log two warnings for each dead letter.
	defer slog.SetLogLoggerLevel(slog.SetLogLoggerLevel(slog.LevelError))

	working, stop := context.WithCancel(ctx)
	defer stop()
	allStored := make(chan error, 1)
	go func() {
		defer stop()
		allStored <- awaitRecords(working, client, "failed", t.records/failEvery)
	}()

	var calls atomic.Int64
	worker := consumer.Consumer{Topic: "events", Name: "billing", Concurrency: 256, DeadLetterTopic: "failed", MaxAttempts: 1}
	err = worker.Run(working, client, func(context.Context, []producer.Stored) error {
		if calls.Add(1)%failEvery == 0 {
			return errors.New("the payment provider has refused the request")
		}
		return nil
	})

	stop()
	if errAwait := <-allStored; errAwait != nil {
		return errors.Join(err, errAwait)
	}
	return nil
}
