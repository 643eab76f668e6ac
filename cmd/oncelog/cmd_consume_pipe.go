package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/host"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

const (
	// stopSignalLag is how much later than the reader's end the command may notice a Ctrl-C that went to both.
	stopSignalLag = 200 * time.Millisecond
	// stopNoticeDelay is how long a command that was told to stop waits for its reader before it says so.
	stopNoticeDelay = time.Second
)

var errReaderEnded = errors.New("the program that reads the pipe has ended; " +
	"the next run prints what it has not read, and repeats up to 100 records before that")

// A pipeFeeder prints a consumer's records into a pipe, and lets them be committed only when they have been read. What
// lies unread in a pipe vanishes with its reader.
type pipeFeeder struct {
	pipe    *os.File
	printer *recordPrinter
	notices io.Writer

	turn sync.Mutex // a pipe that several workers keep filling would never be empty
}

// run runs the consumer until ctx is done or the pipe's reader has ended.
func (f *pipeFeeder) run(ctx context.Context, client *producer.Client, shared consumer.Consumer) error {
	// SIGPIPE would end the process before it has committed the last pages and released its partitions.
	signal.Ignore(syscall.SIGPIPE)

	// A page that has been read only in part is printed again as a whole, so use the smaller default.
	shared.MaxRecords = 0

	// The call's own context ends soon after a stop, and a call that has consulted it would then not be committed.
	err := shared.Run(ctx, client, func(_ context.Context, records []producer.Stored) error { return f.feed(ctx, records) })
	if !errors.Is(err, syscall.EPIPE) {
		return err
	}

	select {
	case <-ctx.Done():
		return ctx.Err() // Ctrl-C ends the reader too
	case <-time.After(stopSignalLag):
		return errReaderEnded
	}
}

// feed prints a page, and waits until it has been read. Once ctx is done, it begins no page, but goes on waiting. A
// reader can outlive the command, as under timeout(1), and would otherwise get the same records in every run.
func (f *pipeFeeder) feed(ctx context.Context, records []producer.Stored) error {
	f.turn.Lock()
	defer f.turn.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}

	finished := make(chan struct{})
	defer close(finished)
	cancelNotice := context.AfterFunc(ctx, func() { f.explainSlowStop(finished) })
	defer cancelNotice()

	if err := f.printer.print(records); err != nil {
		return err
	}
	return host.AwaitRead(f.pipe)
}

func (f *pipeFeeder) explainSlowStop(finished <-chan struct{}) {
	select {
	case <-finished:
	case <-time.After(stopNoticeDelay):
		fmt.Fprintln(f.notices, "oncelog: waiting until the last records have been read from the pipe; "+
			"after a second signal, the next run prints them again")
	}
}
