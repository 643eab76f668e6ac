package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A dataSet is a kind of record, with the sizes and targets of its measurement.
type dataSet struct {
	name                    string
	values                  [][]byte
	retentionMiB            int64
	duration                time.Duration
	readTarget, spaceTarget target
}

// topicSizes are the limits of each partition, in bytes before compression.
type topicSizes struct{ retention, segment int64 }

const (
	unlimitedRetention  = -1
	defaultSegmentBytes = 64 * mib
)

// recordCounts are totals over all partitions, since the topic was created.
type recordCounts struct{ appended, deleted int64 }

// A measuredLog is a topic on oncelog or Kafka.
type measuredLog interface {
	sender
	create(ctx context.Context, sizes topicSizes) error
	// makeCold drops the server's files from the page cache.
	makeCold(ctx context.Context) error
	count(ctx context.Context) (recordCounts, error)
	// readAll reads all partitions at once from their start, and adds up the bytes of the values.
	readAll(ctx context.Context, bytes *atomic.Int64) error
	// remove frees the disk space, even if create has failed.
	remove(ctx context.Context) error
	pid() int
	dataDir() string
}

// runRetentionParts measures each selected server with each selected data set. Only one server runs at a time.
func (c *comparison) runRetentionParts(ctx context.Context, limit readLimit) (err error) {
	broker := &kafkaBroker{dir: filepath.Join(c.dir, "kafka")}
	defer func() { err = errors.Join(err, broker.stop(ctx)) }()

	var failures error
	for _, server := range c.servers {
		for _, data := range []dataSet{c.json, c.random} {
			if ctx.Err() != nil || !slices.Contains(c.parts, data.name) {
				continue
			}

			log, err := c.prepareLog(ctx, server, data, broker, limit)
			if err != nil {
				return errors.Join(failures, err)
			}
			run := retentionRun{c, server, data, log}
			if err := errors.Join(run.measure(ctx), log.remove(ctx)); err != nil {
				printProgress("%s, %s: FAILED: %v", server, data.name, err)
				failures = errors.Join(failures, fmt.Errorf("%s, %s: %w", server, data.name, err))
			}
		}
	}
	return errors.Join(failures, ctx.Err())
}

// prepareLog starts the broker when it is first needed.
func (c *comparison) prepareLog(
	ctx context.Context, server string, data dataSet, broker *kafkaBroker, limit readLimit,
) (measuredLog, error) {
	if server == oncelogName || server == releaseName {
		dir := filepath.Join(c.dir, server)
		return &oncelogServer{program: c.programOf(server), dir: dir, partitions: c.partitions, limit: limit}, nil
	}

	log := &kafkaTopic{kafkaBroker: broker, partitions: c.partitions, codec: kgo.NoCompression(), values: data.values}
	if server == kafkaCompressedName {
		log.codec = kafkaCodecs[c.kafkaCodec]
	}
	if broker.address != "" {
		return log, nil
	}

	if err := broker.start(ctx, limit); err != nil {
		return nil, err
	}
	return log, errors.Join(c.warmUp(ctx, log), log.remove(ctx))
}

// warmUp gives Java time to compile the code for appends and reads.
func (c *comparison) warmUp(ctx context.Context, log *kafkaTopic) error {
	if err := log.create(ctx, topicSizes{retention: gib, segment: defaultSegmentBytes}); err != nil {
		return err
	}
	if err := newLoad(log.values, c.rate).sendFor(ctx, log, c.kafkaWarmUp); err != nil {
		return err
	}
	_, err := measureRead(ctx, c.readFor, log.readAll)
	return err
}

// A retentionRun measures one server with one data set.
type retentionRun struct {
	*comparison
	server string
	data   dataSet
	log    measuredLog
}

func (r retentionRun) measure(ctx context.Context) error {
	steps := []func(context.Context) error{
		r.fill, r.log.makeCold, r.writeSteadily, r.measureSpace, r.log.makeCold, r.readCold,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r retentionRun) report(label string, value float64, goal target) {
	label = r.data.name + ": " + label
	r.results.add(label, r.server, value, goal)
	printProgress("%s, %s: %s", r.server, label, formatValue(value))
}

// fill stops a little before retention can delete the first segments.
func (r retentionRun) fill(ctx context.Context) error {
	retention := r.data.retentionMiB * mib / int64(r.partitions)
	sizes := topicSizes{retention: retention, segment: min(defaultSegmentBytes, retention/2)}
	if err := r.log.create(ctx, sizes); err != nil {
		return err
	}
	if err := connect(ctx, r.log, r.data.values); err != nil {
		return err
	}

	records := int(sizes.retention+sizes.segment/2) / recordBytes * r.partitions
	filling := newLoad(r.data.values, 0)
	if err := filling.sendCount(ctx, r.log, records); err != nil {
		return err
	}
	r.report("filling at full speed, MiB/s", filling.mibPerSecond(), target{})
	return nil
}

func (r retentionRun) writeSteadily(ctx context.Context) error {
	if err := connect(ctx, r.log, r.data.values); err != nil {
		return err
	}
	before, err := r.log.count(ctx)
	if err != nil {
		return err
	}

	steady := newLoad(r.data.values, r.rate)
	if err := steady.sendFor(ctx, r.log, r.data.duration); err != nil {
		return err
	}
	offered := inMiB(int64(r.rate) * recordBytes)
	share := steady.mibPerSecond() / offered
	r.report(fmt.Sprintf("share stored of the %.1f MiB/s offered", offered), share, atLeast(0.99, ""))
	r.report("median latency, ms", steady.latency.percentile(50), target{})
	r.report("99th percentile, ms", steady.latency.percentile(99), atMost(1, kafkaName))
	r.report("highest latency, ms", steady.latency.percentile(100), target{})

	after, err := r.log.count(ctx)
	if err != nil {
		return err
	}
	r.report("deleted by retention meanwhile, MiB", inMiB((after.deleted-before.deleted)*recordBytes), target{})
	if after.deleted == before.deleted {
		return errors.New("retention deleted nothing during the load; let it run longer")
	}
	return nil
}

// measureSpace relates the space to the retained records, because each server keeps a slightly different number.
func (r retentionRun) measureSpace(ctx context.Context) error {
	// Both servers apply retention once a second.
	if err := sleep(ctx, 1500*time.Millisecond); err != nil {
		return err
	}

	usage, usageErr := measureDiskUsage(r.log.dataDir())
	counts, countErr := r.log.count(ctx)
	if err := errors.Join(usageErr, countErr); err != nil {
		return err
	}
	retained := (counts.appended - counts.deleted) * recordBytes
	r.report("disk space, MiB", inMiB(usage.allocated), target{})
	r.report("disk space per byte retained", float64(usage.allocated)/float64(retained), r.data.spaceTarget)
	return nil
}

func (r retentionRun) readCold(ctx context.Context) error {
	start := time.Now()
	before, beforeErr := bytesReadFromDisk(r.log.pid())
	rate, readErr := measureRead(ctx, r.readFor, r.log.readAll)
	after, afterErr := bytesReadFromDisk(r.log.pid())
	if err := errors.Join(beforeErr, readErr, afterErr); err != nil {
		return err
	}

	r.report("reading cold records, MiB/s", rate, r.data.readTarget)
	r.report("read from the disk meanwhile, MiB/s", inMiB(after-before)/time.Since(start).Seconds(), target{})
	return nil
}
