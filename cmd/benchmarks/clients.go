package main

import (
	"context"
	"crypto/rand"
	"errors"
	"iter"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/redis/rueidis"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

// A client is a client library or a plain HTTP client, connected to a newly created topic.
type client interface {
	// produceSync sends one record idempotently, and waits for its acknowledgement. Concurrent callers have
	// different numbers, below mostCallers.
	produceSync(ctx context.Context, caller int, value []byte) error
	deleteTopicAndClose(ctx context.Context) error
}

// A logClient is a client that also supports the asynchronous produce, read and consumer benchmarks.
type logClient interface {
	client
	// produceAsync sends n records without waiting, and then flushes. It returns how many were stored.
	produceAsync(ctx context.Context, n int, value func(n int) []byte) (int64, error)
	// readRecords calls yield for each record of partition 0, until yield returns false.
	readRecords(ctx context.Context, yield func(offset int64, value []byte) bool) error
	// scanRecords is like readRecords, but uses the library's fastest way to iterate over records.
	scanRecords(ctx context.Context, yield func(offset int64, value []byte) bool) error
	// consumeAndCommit repeatedly fetches up to 100 records and commits their offsets, until yield returns
	// false.
	consumeAndCommit(ctx context.Context, yield func(records int) bool) error
}

var clients = map[string]func(ctx context.Context, address string, partitions int) (client, error){
	"oncelog":       connectOncelog,
	"franz-go":      connectKafka,
	"rueidis":       connectRedis,
	"keys":          withIdempotencyKeys.connect,
	"batches":       withJSONBatches.connect,
	"own-streams":   withOwnStreams.connect,
	"shared-stream": withSharedStream.connect,
}

// topic is the random name of the topic that this benchmark process creates.
var topic = "t" + rand.Text()

type oncelogClient struct {
	*producer.Producer
	urls []string // the producer uses the first
}

func connectOncelog(ctx context.Context, address string, partitions int) (client, error) {
	urls := strings.Split(address, ",")
	p, err := producer.New(urls[0])
	if err == nil {
		_, _, err = p.Client().PutTopic(ctx, topic, openapi.PutTopicRequest{Partitions: &partitions})
	}
	if err == nil {
		err = disableSyncing(ctx, topic)
	}
	return oncelogClient{p, urls}, err
}

// disableSyncing gives a topic that a gateway has created the settings of the topics that it is compared with. A gateway
// makes its topics sync if there is only one broker. Any other server's topic is not on Kafka, and stays as it is.
func disableSyncing(ctx context.Context, name string) error {
	if *kafka == "" {
		return nil
	}

	c, err := kgo.NewClient(kgo.SeedBrokers(*kafka))
	if err != nil {
		return err
	}
	defer c.Close()

	change := []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "flush.messages"}}
	responses, err := kadm.NewClient(c).AlterTopicConfigs(ctx, change, name)
	if err != nil || errors.Is(responses[0].Err, kerr.UnknownTopicOrPartition) {
		return err
	}
	return responses[0].Err
}

func (c oncelogClient) produceSync(ctx context.Context, _ int, value []byte) error {
	_, err := c.Send(ctx, producer.Record{Topic: topic, Value: value}).Wait(ctx)
	return err
}

func (c oncelogClient) produceAsync(ctx context.Context, n int, value func(int) []byte) (int64, error) {
	var stored atomic.Int64
	done := func(_ producer.Ack, err error) {
		if err == nil {
			stored.Add(1)
		}
	}

	for i := range n {
		c.SendFunc(ctx, producer.Record{Topic: topic, Value: value(i)}, done)
	}
	err := c.Flush(ctx)
	return stored.Load(), err
}

func (c oncelogClient) readRecords(ctx context.Context, yield func(int64, []byte) bool) error {
	return forEachRecord(c.Client().Read(ctx, topic, 0, producer.Read{}), yield)
}

func (c oncelogClient) scanRecords(ctx context.Context, yield func(int64, []byte) bool) error {
	return forEachRecord(c.Client().Scan(ctx, topic, 0, producer.Read{}), yield)
}

func forEachRecord(records iter.Seq2[producer.Stored, error], yield func(int64, []byte) bool) error {
	for r, err := range records {
		if err != nil || !yield(r.Offset, r.Value) {
			return err
		}
	}
	return errors.New("records are missing")
}

func (c oncelogClient) consumeAndCommit(ctx context.Context, yield func(int) bool) error {
	enough := errors.New("enough")
	err := consumer.Consumer{Topic: topic, Name: rand.Text()}.Run(ctx, c.Client(),
		func(_ context.Context, records []producer.Stored) error {
			if yield(len(records)) {
				return nil
			}
			return enough
		})
	if errors.Is(err, enough) {
		return nil
	}
	return err
}

func (c oncelogClient) deleteTopicAndClose(ctx context.Context) error {
	return errors.Join(c.Client().DeleteTopic(ctx, topic), c.Close(ctx))
}

type kafkaClient struct {
	*kgo.Client
	seed kgo.Opt
}

func connectKafka(ctx context.Context, address string, partitions int) (client, error) {
	return newKafkaClient(ctx, address, partitions)
}

func newKafkaClient(ctx context.Context, address string, partitions int, options ...kgo.Opt) (kafkaClient, error) {
	seed := kgo.SeedBrokers(address)
	c, err := kgo.NewClient(append(options, seed)...)
	if err == nil {
		_, err = kadm.NewClient(c).CreateTopic(ctx, int32(partitions), 1, nil, topic)
	}
	return kafkaClient{c, seed}, err
}

func (c kafkaClient) produceSync(ctx context.Context, _ int, value []byte) error {
	return c.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: value}).FirstErr()
}

func (c kafkaClient) produceAsync(ctx context.Context, n int, value func(int) []byte) (int64, error) {
	var stored atomic.Int64
	done := func(_ *kgo.Record, err error) {
		if err == nil {
			stored.Add(1)
		}
	}

	for i := range n {
		c.Produce(ctx, &kgo.Record{Topic: topic, Value: value(i)}, done)
	}
	err := c.Flush(ctx)
	return stored.Load(), err
}

func (c kafkaClient) readRecords(ctx context.Context, yield func(int64, []byte) bool) error {
	reader, err := kgo.NewClient(c.seed, kgo.ConsumeTopics(topic))
	if err != nil {
		return err
	}
	defer reader.Close()

	for {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			if !yield(r.Offset, r.Value) {
				return nil
			}
		}
	}
}

// scanRecords just calls readRecords, because franz-go has no faster mode: it never copies records out of their
// batch.
func (c kafkaClient) scanRecords(ctx context.Context, yield func(int64, []byte) bool) error {
	return c.readRecords(ctx, yield)
}

// newKafkaWorker returns a member of the topic's consumer group that commits only when it is told to.
func newKafkaWorker(seed kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(seed, kgo.ConsumeTopics(topic), kgo.ConsumerGroup(topic), kgo.DisableAutoCommit())
}

func (c kafkaClient) consumeAndCommit(ctx context.Context, yield func(int) bool) error {
	worker, err := newKafkaWorker(c.seed)
	if err != nil {
		return err
	}
	defer worker.Close()

	for {
		fetches := worker.PollRecords(ctx, 100)
		if err := fetches.Err(); err != nil || !yield(fetches.NumRecords()) {
			return err
		}
		if err := worker.CommitUncommittedOffsets(ctx); err != nil {
			return err
		}
	}
}

func (c kafkaClient) deleteTopicAndClose(ctx context.Context) error {
	defer c.Close()
	_, err := kadm.NewClient(c.Client).DeleteTopic(ctx, topic)
	return err
}

type redisClient struct {
	rueidis.Client
	ids *atomic.Int64
}

func connectRedis(_ context.Context, address string, _ int) (client, error) {
	c, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{address}})
	return redisClient{c, new(atomic.Int64)}, err
}

func (c redisClient) produceSync(ctx context.Context, _ int, value []byte) error {
	add := c.B().Xadd().Key(topic).Idmp().Pid("p").Iid(strconv.FormatInt(c.ids.Add(1), 10))
	return c.Do(ctx, add.Id("*").FieldValue().FieldValue("v", rueidis.BinaryString(value)).Build()).Error()
}

func (c redisClient) deleteTopicAndClose(ctx context.Context) error {
	defer c.Close()
	return c.Do(ctx, c.B().Del().Key(topic).Build()).Error()
}
