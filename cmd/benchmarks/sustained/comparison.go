package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"
)

// These are the names of the servers, which label the columns of the table.
const (
	oncelogName         = "oncelog"
	releaseName         = "release"
	kafkaName           = "kafka"
	kafkaCompressedName = "kafka-compressed"
)

// A comparison is the benchmark that measures oncelog against Kafka and an earlier release.
type comparison struct {
	program, releaseProgram string
	parts, servers          []string
	limitReads              bool
	rate, partitions        int
	json, random            dataSet
	readFor                 time.Duration
	kafkaCodec              string
	kafkaWarmUp             time.Duration
	rounds, burstMiB        int
	healthyFor              time.Duration

	dir     string
	results table
}

func (c *comparison) defineFlags(flags *flag.FlagSet) {
	flags.StringVar(&c.program, "oncelog", "oncelog", "the server's program")
	flags.StringVar(&c.releaseProgram, "release-oncelog", "", "the server's program of an earlier release")
	defineSelection(flags, &c.parts, "parts", "json", "random", "healthy")
	defineSelection(flags, &c.servers, "servers", oncelogName, releaseName, kafkaName, kafkaCompressedName)
	flags.BoolVar(&c.limitReads, "limit-reads", true, "give the servers the read rates of a basic cloud volume")
	flags.IntVar(&c.rate, "rate", 30_000, "records of 1 KiB per second; the healthy reader gets half as many")
	flags.IntVar(&c.partitions, "partitions", 4, "partitions in the parts json and random")

	// The load of JSON replaces all records, and lasts beyond the server's second pass of tidying. Otherwise the disk
	// space and the cold read would describe the records that were written at full speed.
	flags.Int64Var(&c.json.retentionMiB, "json-mib", 1792, "the topic's retention in the part json")
	flags.DurationVar(&c.json.duration, "json-for", 75*time.Second, "how long the steady load of JSON runs")
	flags.Int64Var(&c.random.retentionMiB, "random-mib", 512, "the topic's retention in the part random")
	flags.DurationVar(&c.random.duration, "random-for", 20*time.Second, "how long the steady load of random bytes runs")
	flags.DurationVar(&c.readFor, "read-for", 6*time.Second, "the longest time for a cold read")

	flags.StringVar(&c.kafkaCodec, "kafka-codec", "snappy", "the codec of kafka-compressed: snappy, lz4 or zstd")
	flags.DurationVar(&c.kafkaWarmUp, "kafka-warm-up", 12*time.Second, "how long a steady load warms Kafka up")

	flags.IntVar(&c.rounds, "rounds", 7, "rounds of the part healthy")
	flags.IntVar(&c.burstMiB, "burst-mib", 192, "the size of the healthy burst")
	flags.DurationVar(&c.healthyFor, "healthy-for", 700*time.Millisecond,
		"how long single appends run in a round; the reader at the end runs three times as long")
}

// defineSelection defines a flag that takes a comma-separated subset of choices, and defaults to all.
func defineSelection(flags *flag.FlagSet, selected *[]string, name string, choices ...string) {
	*selected = choices
	flags.Func(name, "run only some of `"+strings.Join(choices, ",")+"`", func(value string) error {
		wanted := strings.Split(value, ",")
		for _, word := range wanted {
			if !slices.Contains(choices, word) {
				return fmt.Errorf("%q is none of %v", word, choices)
			}
		}
		*selected = intersection(choices, wanted)
		return nil
	})
}

// intersection keeps the order of a.
func intersection(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(s string) bool { return !slices.Contains(b, s) })
}

// run goes on when one measurement fails, and prints what it has even if it is interrupted.
func (c *comparison) run(ctx context.Context, dir string) error {
	if _, known := kafkaCodecs[c.kafkaCodec]; !known {
		return fmt.Errorf("-kafka-codec %q is unknown", c.kafkaCodec)
	}
	if min(c.rate/2, c.partitions, c.rounds, c.burstMiB, int(c.json.retentionMiB), int(c.random.retentionMiB)) < 1 {
		return errors.New("sizes, rates and counts must be positive")
	}
	if err := checkRoom(dir, 3*max(c.json.retentionMiB, c.random.retentionMiB)*mib); err != nil {
		return err
	}

	c.dir = dir
	c.json.name, c.json.values = "json", jsonValues()
	c.json.readTarget, c.json.spaceTarget = atLeast(1.2, kafkaName), atMost(0.4, kafkaName)
	c.random.name, c.random.values = "random", randomValues(recordBytes)
	c.random.readTarget = atLeast(0.7, kafkaName)

	limit, note := tryReadLimit(dir, c.limitReads)
	printProgress("%s", note)
	err := errors.Join(c.runRetentionParts(ctx, limit), limit.remove(), c.runHealthyPart(ctx))

	c.results.print(c.servers)
	printLine("\n%s", note)
	if slices.Contains(c.servers, kafkaCompressedName) {
		printLine("The client of %s uses %s.", kafkaCompressedName, c.kafkaCodec)
	}
	return err
}

func (c *comparison) programOf(server string) string {
	if server == releaseName {
		return c.releaseProgram
	}
	return c.program
}
