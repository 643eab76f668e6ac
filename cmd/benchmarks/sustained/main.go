// Command sustained measures oncelog under minutes of load, on data that is not in memory. It runs on Linux.
//
//	sustained sustained [flags]   compares oncelog with Kafka and with an earlier release
//	sustained large [flags]       takes one large store through retention, a crash, a backup and a deletion
//
// The script .ci/peers builds and runs it, and docs/internals/measuring.md describes the methods.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

const (
	kib = 1 << 10
	mib = 1 << 20
	gib = 1 << 30
)

// A benchmark is one of the program's commands.
type benchmark interface {
	defineFlags(flags *flag.FlagSet)
	// run keeps all of its files in dir, and stops its servers before it returns.
	run(ctx context.Context, dir string) error
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(args []string) (err error) {
	benchmarks := map[string]benchmark{"sustained": &comparison{}, "large": &largeStore{}}
	if len(args) == 0 || benchmarks[args[0]] == nil {
		return errors.New("the first argument must be sustained or large")
	}
	chosen := benchmarks[args[0]]

	flags := flag.NewFlagSet(args[0], flag.ExitOnError)
	parent := flags.String("dir", os.TempDir(), "a directory on the disk to measure")
	timeout := flags.Duration("timeout", 2*time.Hour, "give up and clean up after this time")
	chosen.defineFlags(flags)
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	ctx, cancel := context.WithTimeoutCause(ctx, *timeout, errors.New("-timeout was reached"))
	defer cancel()
	// Ctrl-C also ends a tee that takes the output. The next line must not kill the program before it has cleaned up.
	signal.Ignore(syscall.SIGPIPE)

	dir, err := os.MkdirTemp(*parent, "oncelog-"+args[0]+"-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	go func() {
		abort(poll(ctx, 250*time.Millisecond, func() (bool, error) { return false, checkRoom(dir, 0) }))
	}()

	if err := chosen.run(ctx, dir); err != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	return nil
}

// printLine prints one line of results.
func printLine(format string, args ...any) {
	fmt.Fprintf(os.Stdout, format+"\n", args...)
}

// printProgress prints one line to standard error, with the time of day.
func printProgress(format string, args ...any) {
	fmt.Fprintln(os.Stderr, time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// poll calls check until it is done or fails, or until ctx ends.
func poll(ctx context.Context, interval time.Duration, check func() (done bool, err error)) error {
	for {
		if done, err := check(); done || err != nil {
			return err
		}
		if err := sleep(ctx, interval); err != nil {
			return err
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// startBackground runs work until stop is called. The function stop waits for it, and returns its error if it had
// failed by itself before then. It may be called repeatedly.
func startBackground(ctx context.Context, work func(context.Context) error) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	var failure error
	go func() {
		defer close(done)
		if err := work(ctx); ctx.Err() == nil {
			failure = err
		}
	}()

	return func() error {
		cancel()
		<-done
		return failure
	}
}

func inMiB(bytes int64) float64 { return float64(bytes) / mib }
