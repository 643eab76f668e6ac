// Command fleet measures what many partitions cost a server. It imitates devices that each have their own producer ID,
// and send small JSON records over plain HTTP. It runs on Linux.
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
	"regexp"
	"syscall"
	"time"
)

var (
	program        = flag.String("oncelog", "oncelog", "the server's program")
	releaseProgram = flag.String("release-oncelog", "", "the server's program of an earlier release")
	parentDir      = flag.String("dir", os.TempDir(), "a directory on the disk to measure")
	only           = flag.String("only", "", "run only the parts whose names match this `PATTERN`: "+
		"topics, latency, single-N, bulk-N, streams, memory and retention")

	appends  = flag.Int("appends", 480_000, "appends in the parts topics and latency; memory has twice as many")
	rounds   = flag.Int("rounds", 5, "rounds of the parts single, bulk and streams")
	duration = flag.Duration("duration", 2*time.Second, "how long single and bulk append in each round")
	turns    = flag.Int("turns", 8, "how often the part retention replaces all records")
)

// A part is one measurement. It prints its own results.
type part struct {
	name string
	run  func(ctx context.Context) error
}

func allParts() []part {
	parts := []part{{"topics", compareTopicCounts}, {"latency", compareLatency}}
	for _, n := range []int{1, 16, 64} {
		parts = append(parts, part{fmt.Sprint("single-", n), againstRelease(singleAppends(n))})
	}
	for _, n := range []int{1, 16, 64, 256, 1000} {
		parts = append(parts, part{fmt.Sprint("bulk-", n), againstRelease(bulkAppendsAndReads(n))})
	}
	return append(parts,
		part{"streams", againstRelease(expiringStreams)}, part{"memory", measureMemory}, part{"retention", measureRetention})
}

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run() error {
	wanted, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	if flag.NArg() > 0 || *rounds < 1 || *appends < 4 {
		return errors.New("fleet takes only flags, and needs at least 1 round and 4 appends")
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()

	hasRun := false
	for _, p := range allParts() {
		if !wanted.MatchString(p.name) {
			continue
		}
		hasRun = true

		fmt.Fprintln(os.Stdout, p.name)
		if err := p.run(ctx); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}

	if !hasRun {
		return fmt.Errorf("no part matches %q", *only)
	}
	return nil
}

func printResult(format string, args ...any) { fmt.Fprintf(os.Stdout, "  "+format+"\n", args...) }
