package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// A load returns the rates that a new server reaches, by their names.
type load func(s *server) (map[string]float64, error)

// againstRelease runs a load on both programs in each round, and prints the median of the rounds' ratios.
func againstRelease(run load) func(context.Context) error {
	return func(ctx context.Context) error {
		rates, ratios := map[string][]float64{}, map[string][]float64{}
		for round := range *rounds {
			current, release, err := runOnBoth(ctx, run, round)
			if err != nil {
				return err
			}
			for name, rate := range current {
				rates[name] = append(rates[name], rate)
				ratios[name] = append(ratios[name], rate/release[name])
			}
		}

		for _, name := range slices.Sorted(maps.Keys(rates)) {
			all := ratios[name]
			printResult("%.0f %s/s, %.2f of the release (%.2f to %.2f)",
				median(rates[name]), name, median(all), slices.Min(all), slices.Max(all))
		}
		return nil
	}
}

// runOnBoth lets the programs take turns at going first.
func runOnBoth(ctx context.Context, run load, round int) (current, release map[string]float64, err error) {
	programs := [2]string{*program, *releaseProgram}
	var results [2]map[string]float64

	for _, i := range []int{round % 2, 1 - round%2} {
		err := withServer(ctx, programs[i], nil, func(s *server) (err error) {
			results[i], err = run(s)
			return err
		})
		if err != nil {
			return nil, nil, err
		}
	}
	return results[0], results[1], nil
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

func singleAppends(partitions int) load {
	return func(s *server) (map[string]float64, error) {
		f, err := newFleet(s, partitions, partitions, "{}")
		if err != nil {
			return nil, err
		}

		rate, err := s.repeatFor(*duration, f.appendOne)
		return map[string]float64{"appends": rate}, err
	}
}

// bulkAppendsAndReads appends batches of 20 KB, and then reads such batches at random offsets.
func bulkAppendsAndReads(partitions int) load {
	const count = 100

	return func(s *server) (map[string]float64, error) {
		f, err := newFleet(s, partitions, partitions, "{}")
		if err != nil {
			return nil, err
		}
		appendRate, err := s.repeatFor(*duration, f.appendBatches(count))
		if err != nil {
			return nil, err
		}

		batches := make([]int, partitions)
		for _, d := range f {
			batches[d.topic] += d.nextSeq / count
		}
		if slices.Contains(batches, 0) {
			return nil, errors.New("-duration is too short to reach every partition")
		}

		readRate, err := s.repeatFor(*duration/4, func(c *connection, n int) error {
			topic := n % partitions
			query := fmt.Sprintf("?offset=%d&limit=%d", count*rand.IntN(batches[topic]), count)
			_, err := c.call("GET", topicPath(topic)+"/partitions/0/records"+query, "")
			return err
		})
		return map[string]float64{"records appended": appendRate * count, "records read": readRate * count}, err
	}
}

// expiringStreams creates topics, and appends a few records to each, after which it expires. The load lasts long enough
// to include the server's first pass of tidying.
func expiringStreams(s *server) (map[string]float64, error) {
	const recordsPerStream = 10

	rate, err := s.repeatFor(12*time.Second, func(c *connection, n int) error {
		_, err := c.call("PUT", topicPath(n), `{"expireAfterMs":2000}`)
		for i := 0; i < recordsPerStream && err == nil; i++ {
			_, err = c.call("POST", topicPath(n)+"/partitions/0/batches", `{"records":[`+newRecord(n)+`]}`)
		}
		return err
	})
	return map[string]float64{"streams": rate}, err
}
