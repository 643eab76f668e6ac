package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// kafkaScript is relative to the root of the repository, where .ci/peers runs this program.
const kafkaScript = ".ci/kafka"

var kafkaCodecs = map[string]kgo.CompressionCodec{
	"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// A kafkaBroker syncs before it responds. One broker serves all measurements, so that Java compiles its code only once.
type kafkaBroker struct {
	dir       string
	address   string
	processID int
}

func (b *kafkaBroker) start(ctx context.Context, limit readLimit) error {
	// By default, Kafka applies retention every five minutes and deletes the files a minute later, so it would delete
	// nothing during a measurement. The script is not cancelled, because it could leave a broker without a pid file.
	cmd := exec.CommandContext(context.WithoutCancel(ctx), "bash", kafkaScript, "synced", b.dir,
		"log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=1000", "log.segment.delete.delay.ms=100")
	cmd.Stderr = os.Stderr
	address, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("start Kafka: %w", err)
	}
	b.address = strings.TrimSpace(string(address))

	pid, err := os.ReadFile(filepath.Join(b.dir, "0.pid"))
	if err != nil {
		return err
	}
	if b.processID, err = strconv.Atoi(strings.TrimSpace(string(pid))); err != nil {
		return err
	}
	return limit.add(b.processID)
}

func (b *kafkaBroker) stop(ctx context.Context) error {
	if !exists(b.dir) {
		return nil
	}
	return exec.CommandContext(context.WithoutCancel(ctx), "bash", kafkaScript, "stop", b.dir).Run()
}

func (b *kafkaBroker) pid() int { return b.processID }

func (b *kafkaBroker) dataDir() string { return filepath.Join(b.dir, "0") }

// makeCold needs no restart, because Kafka maps only its small index files.
func (b *kafkaBroker) makeCold(context.Context) error { return dropFromPageCache(b.dataDir()) }

// A kafkaTopic is the topic on a broker, with a client that does not linger.
type kafkaTopic struct {
	*kafkaBroker
	partitions int
	codec      kgo.CompressionCodec
	values     [][]byte // what the client will send

	client *kgo.Client
}

func (t *kafkaTopic) create(ctx context.Context, sizes topicSizes) error {
	// Kafka's limits count compressed bytes. Unless they shrink with the records, retention would never be reached.
	ratio, err := t.compressionRatio()
	if err != nil {
		return err
	}
	config := map[string]*string{
		"retention.bytes": new(strconv.Itoa(int(float64(sizes.retention) * ratio))),
		"segment.bytes":   new(strconv.Itoa(max(int(float64(sizes.segment)*ratio), mib))),
	}

	t.client, err = kgo.NewClient(kgo.SeedBrokers(t.address), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(t.codec), kgo.MetadataMinAge(250*time.Millisecond))
	if err != nil {
		return err
	}
	_, err = kadm.NewClient(t.client).CreateTopic(ctx, int32(t.partitions), 1, config, topic)
	return err
}

// compressionRatio returns the size of a large batch after compression, relative to its size before.
func (t *kafkaTopic) compressionRatio() (float64, error) {
	compressor, err := kgo.DefaultCompressor(t.codec)
	if err != nil || compressor == nil {
		return 1, err
	}

	batch := slices.Concat(t.values[:900]...)
	compressed, _ := compressor.Compress(new(bytes.Buffer), batch)
	return min(float64(len(compressed))/float64(len(batch)), 1), nil
}

func (t *kafkaTopic) send(ctx context.Context, key, value []byte, done func(error)) {
	record := &kgo.Record{Topic: topic, Key: key, Value: value}
	t.client.Produce(ctx, record, func(_ *kgo.Record, err error) { done(err) })
}

func (t *kafkaTopic) flush(ctx context.Context) error { return t.client.Flush(ctx) }

func (t *kafkaTopic) count(ctx context.Context) (recordCounts, error) {
	admin := kadm.NewClient(t.client)
	starts, startErr := admin.ListStartOffsets(ctx, topic)
	ends, endErr := admin.ListEndOffsets(ctx, topic)

	var counts recordCounts
	starts.Each(func(o kadm.ListedOffset) { counts.deleted += o.Offset })
	ends.Each(func(o kadm.ListedOffset) { counts.appended += o.Offset })
	return counts, errors.Join(startErr, endErr, starts.Error(), ends.Error())
}

func (t *kafkaTopic) readAll(ctx context.Context, total *atomic.Int64) error {
	reader, err := kgo.NewClient(kgo.SeedBrokers(t.address), kgo.ConsumeTopics(topic))
	if err != nil {
		return err
	}
	// Closing waits for the last long poll, which is no part of the measurement.
	context.AfterFunc(ctx, reader.Close)

	for finished := 0; finished < t.partitions; {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			for _, record := range p.Records {
				total.Add(int64(len(record.Value)))
				if record.Offset == p.HighWatermark-1 {
					finished++
				}
			}
		})
	}
	return nil
}

// remove waits until the files are gone, so that they do not count towards the next topic's disk space.
func (t *kafkaTopic) remove(ctx context.Context) error {
	if t.client == nil {
		return nil
	}
	defer t.client.Close()

	if _, err := kadm.NewClient(t.client).DeleteTopic(ctx, topic); err != nil {
		return err
	}
	return poll(ctx, 100*time.Millisecond, func() (bool, error) {
		left, err := filepath.Glob(filepath.Join(t.dataDir(), topic+"-*"))
		return len(left) == 0, err
	})
}
