package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"
)

const (
	deviceCount = 10_000
	manyTopics  = 5000
)

// limitedMemory is the environment that the files in docs/deploy give a server.
var limitedMemory = []string{"GOMEMLIMIT=900MiB"}

type cost struct{ rate, writtenBytes, diskMiB float64 }

// compareTopicCounts sends the same records to one topic and to many, at full speed.
func compareTopicCounts(ctx context.Context) error {
	var costs [2]cost
	for i, topics := range []int{1, manyTopics} {
		if err := withServer(ctx, *program, nil, func(s *server) error { return costs[i].measure(s, topics) }); err != nil {
			return err
		}
	}

	one, many := costs[0], costs[1]
	printResult("ratios: rate %.2f, bytes written %.2f, disk space %.2f",
		many.rate/one.rate, many.writtenBytes/one.writtenBytes, many.diskMiB/one.diskMiB)
	return nil
}

func (c *cost) measure(s *server, topics int) error {
	f, err := newFleet(s, deviceCount, topics, "{}")
	if err != nil {
		return err
	}

	before, errBefore := s.writtenBytes()
	rate, errAppend := s.repeat(*appends, f.appendOne)
	after, errAfter := s.writtenBytes()
	diskMiB, errDisk := s.tidiedMiB()
	if err := errors.Join(errBefore, errAppend, errAfter, errDisk); err != nil {
		return err
	}

	*c = cost{rate, float64(after-before) / float64(*appends), diskMiB}
	printResult("topics %d: %.0f appends/s, %.0f bytes written for each, %.0f MiB on disk, %d MiB of memory",
		topics, c.rate, c.writtenBytes, c.diskMiB, s.takePeakMemoryMiB())
	return nil
}

// compareLatency sends records to many topics at a fixed rate, and compares the 99th percentile with the release's.
func compareLatency(ctx context.Context) error {
	var millis [2]float64
	for i, program := range []string{*program, *releaseProgram} {
		err := withServer(ctx, program, nil, func(s *server) (err error) {
			millis[i], err = measure99thPercentile(s)
			return err
		})
		if err != nil {
			return err
		}
	}

	printResult("99th percentile: %.1f ms, release %.1f ms, ratio %.2f", millis[0], millis[1], millis[0]/millis[1])
	return nil
}

// measure99thPercentile counts from the time at which a record was due, so that a stall shows in all that it delays.
func measure99thPercentile(s *server) (millis float64, err error) {
	const appendsPerSecond = 2000

	f, err := newFleet(s, deviceCount, manyTopics, "{}")
	if err != nil {
		return 0, err
	}

	// A new store hides the cost, because its partitions still share pages, and no tail has to be flushed yet.
	if _, err := s.repeat(*appends/4*3, f.appendOne); err != nil {
		return 0, err
	}
	if _, err := s.tidiedMiB(); err != nil { // waits for the checkpoints of that burst
		return 0, err
	}

	took := make([]time.Duration, *appends/4)
	start := time.Now()
	_, err = s.repeat(len(took), func(c *connection, n int) error {
		due := start.Add(time.Duration(n) * time.Second / appendsPerSecond)
		time.Sleep(time.Until(due))
		err := f.appendOne(c, n)
		took[n] = time.Since(due)
		return err
	})

	slices.Sort(took)
	return took[len(took)*99/100].Seconds() * 1000, err
}

// measureMemory takes very many busy partitions through a shutdown, a kill and their restarts. The devices continue
// their sequences, so the server would refuse an append if it had lost an earlier one.
func measureMemory(ctx context.Context) error {
	const partitions = 50_000

	return withServer(ctx, *program, limitedMemory, func(s *server) error {
		f, err := newFleet(s, partitions, partitions, "{}")
		if err != nil {
			return err
		}

		for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			rate, err := s.repeat(*appends, f.appendOne)
			if err != nil {
				return err
			}
			printResult("%.0f appends/s: %d MiB of memory", rate, s.takePeakMemoryMiB())

			start := time.Now()
			s.stop(signal)
			if err := s.start(ctx); err != nil {
				return err
			}
			printResult("%s and restarted in %.1f s: %d MiB of memory", signal, time.Since(start).Seconds(), s.takePeakMemoryMiB())
		}

		if _, err := s.repeat(len(f), f.appendOne); err != nil {
			return err
		}
		diskMiB, err := s.tidiedMiB()
		printResult("one more append each, and tidying: %d MiB of memory, %.0f MiB on disk", s.takePeakMemoryMiB(), diskMiB)
		return err
	})
}

// measureRetention replaces all records of many partitions several times. Disk space and memory must level off.
func measureRetention(ctx context.Context) error {
	const (
		partitions      = 1000
		segmentBytes    = 8 << 10
		retentionBytes  = 16 * segmentBytes
		recordsPerBatch = 10
		batchBytes      = recordsPerBatch * 200
	)

	return withServer(ctx, *program, limitedMemory, func(s *server) error {
		settings := fmt.Sprintf(`{"segmentBytes":%d,"retentionBytes":%d}`, segmentBytes, retentionBytes)
		f, err := newFleet(s, partitions, partitions, settings)
		if err != nil {
			return err
		}

		for turn := range *turns {
			_, errAppend := s.repeat(len(f)*retentionBytes/batchBytes, f.appendBatches(recordsPerBatch))
			diskMiB, errDisk := s.tidiedMiB()
			if err := errors.Join(errAppend, errDisk); err != nil {
				return err
			}
			printResult("turn %d: %.0f MiB on disk, %d MiB of memory", turn+1, diskMiB, s.takePeakMemoryMiB())
		}
		return nil
	})
}
