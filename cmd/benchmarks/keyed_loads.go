package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/producer"
)

// bulkRecords is how many records are sent between two flushes, and how many a reader or a worker finds.
const bulkRecords = 100_000

// A keyedClient is a client that can send records with keys.
type keyedClient interface {
	logClient
	produceKeyedSync(ctx context.Context, key, value []byte) error
	produceKeyed(ctx context.Context, key, value []byte, done func(error))
	Flush(ctx context.Context) error
}

func (c oncelogClient) produceKeyedSync(ctx context.Context, key, value []byte) error {
	_, err := c.Send(ctx, producer.Record{Topic: topic, Key: key, Value: value}).Wait(ctx)
	return err
}

func (c oncelogClient) produceKeyed(ctx context.Context, key, value []byte, done func(error)) {
	c.SendFunc(ctx, producer.Record{Topic: topic, Key: key, Value: value}, func(_ producer.Ack, err error) { done(err) })
}

func (c kafkaClient) produceKeyedSync(ctx context.Context, key, value []byte) error {
	return c.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: key, Value: value}).FirstErr()
}

func (c kafkaClient) produceKeyed(ctx context.Context, key, value []byte, done func(error)) {
	c.Produce(ctx, &kgo.Record{Topic: topic, Key: key, Value: value}, func(_ *kgo.Record, err error) { done(err) })
}

// An appendingClient appends each record with its key as the idempotency key.
type appendingClient struct{ oncelogClient }

func connectAppending(ctx context.Context, address string, partitions int) (client, error) {
	c, err := connectOncelog(ctx, address, partitions)
	own, _ := c.(oncelogClient)
	return appendingClient{own}, err
}

func (c appendingClient) produceKeyedSync(ctx context.Context, key, value []byte) error {
	_, err := c.Append(ctx, producer.Record{Topic: topic, Key: key, Value: value}, string(key))
	return err
}

func connectKafkaWithoutLinger(ctx context.Context, address string, partitions int) (client, error) {
	return newKafkaClient(ctx, address, partitions, kgo.ProducerLinger(0))
}

// A distinctKeysClient gives each record of produceSync another key, which spreads the records over all partitions.
type distinctKeysClient struct {
	keyedClient
	sent atomic.Int64
}

func (c *distinctKeysClient) produceSync(ctx context.Context, _ int, value []byte) error {
	return c.produceKeyedSync(ctx, strconv.AppendInt(nil, c.sent.Add(1), 10), value)
}

// A keyedLoad is the state of Go's load generator.
type keyedLoad struct {
	client     keyedClient
	name       string
	partitions int
	values     [][]byte
	sent       atomic.Int64
}

// runKeyedLoad is the main function of Go's load generator. partitions.go describes its input and output.
func runKeyedLoad(ctx context.Context) error {
	libraries := map[string]func(context.Context, string, int) (client, error){
		"oncelog": connectOncelog, "kafka": connectKafka,
	}
	if flag.Arg(4) == "append-64" {
		libraries["oncelog"], libraries["kafka"] = connectAppending, connectKafkaWithoutLinger
	}

	connect := libraries[flag.Arg(0)]
	partitions, err := strconv.Atoi(flag.Arg(3))
	if err != nil || connect == nil {
		return fmt.Errorf("the arguments are %q, but must be LIBRARY ADDRESS TOPIC PARTITIONS LOAD", flag.Args())
	}

	topic = flag.Arg(2)
	c, err := connect(ctx, flag.Arg(1), partitions)
	if err != nil {
		return err
	}

	load := &keyedLoad{name: flag.Arg(4), partitions: partitions, values: generateJSONValues(smallBytes)}
	load.client, _ = c.(keyedClient)
	if load.name == "reader" || load.name == "worker" {
		err = load.sendBulk(ctx)
	}

	for lines := bufio.NewScanner(os.Stdin); err == nil && lines.Scan(); {
		err = load.takeTurn(ctx, lines.Text())
	}
	return errors.Join(err, c.deleteTopicAndClose(ctx))
}

func (l *keyedLoad) takeTurn(ctx context.Context, seconds string) error {
	duration, err := time.ParseDuration(seconds + "s")
	if err != nil {
		return err
	}

	var records int
	var latencies []float64
	start := time.Now()
	end := start.Add(duration)
	switch l.name {
	case "waiting", "append-64", "send-64":
		latencies, err = l.sendAndWait(ctx, end)
	case "paced-300":
		latencies, err = l.sendPaced(ctx, 300, duration)
	case "paced-10000":
		latencies, err = l.sendPaced(ctx, 10_000, duration)
	case "bulk":
		records, err = repeatUntil(ctx, end, l.sendBulk)
	case "reader":
		records, err = repeatUntil(ctx, end, l.readAll)
	case "worker":
		err = l.client.consumeAndCommit(ctx, func(count int) bool {
			records += count
			return records < bulkRecords && time.Now().Before(end)
		})
	default:
		err = fmt.Errorf("there is no load %q", l.name)
	}
	if err != nil {
		return err
	}

	measured := measurement{Rate: float64(cmp.Or(records, len(latencies))) / time.Since(start).Seconds()}
	if len(latencies) > 0 {
		measured.LatencyMs = median(latencies)
	}
	return json.NewEncoder(os.Stdout).Encode(measured)
}

// repeatUntil repeats a step that handles bulkRecords records, and returns their total.
func repeatUntil(ctx context.Context, end time.Time, step func(context.Context) error) (records int, err error) {
	for ; err == nil && time.Now().Before(end); records += bulkRecords {
		err = step(ctx)
	}
	return records, err
}

func (l *keyedLoad) nextRecord() (key, value []byte) {
	n := l.sent.Add(1)
	return strconv.AppendInt(nil, n, 10), l.values[n%int64(len(l.values))]
}

func millisecondsSince(t time.Time) float64 { return time.Since(t).Seconds() * 1000 }

// sendAndWait runs callers that each wait for a record before they send the next. It returns all latencies.
func (l *keyedLoad) sendAndWait(ctx context.Context, end time.Time) ([]float64, error) {
	var group errgroup.Group
	latencies := make([][]float64, mostCallers)
	for caller := range latencies {
		group.Go(func() (err error) {
			for start := time.Now(); err == nil && start.Before(end); start = time.Now() {
				key, value := l.nextRecord()
				err = l.client.produceKeyedSync(ctx, key, value)
				latencies[caller] = append(latencies[caller], millisecondsSince(start))
			}
			return err
		})
	}

	err := group.Wait()
	return slices.Concat(latencies...), err
}

// sendPaced sends records on a schedule. A latency counts from when its record was due, so it includes any backlog.
func (l *keyedLoad) sendPaced(ctx context.Context, perSecond int, duration time.Duration) ([]float64, error) {
	interval := time.Second / time.Duration(perSecond)
	latencies, errs := make([]float64, duration/interval), make([]error, duration/interval)

	var pending sync.WaitGroup
	start := time.Now()
	for n := range latencies {
		due := start.Add(time.Duration(n) * interval)
		time.Sleep(time.Until(due))

		pending.Add(1)
		key, value := l.nextRecord()
		l.client.produceKeyed(ctx, key, value, func(err error) {
			latencies[n], errs[n] = millisecondsSince(due), err
			pending.Done()
		})
	}

	pending.Wait()
	return latencies, cmp.Or(errs...)
}

func (l *keyedLoad) sendBulk(ctx context.Context) error {
	var stored atomic.Int64
	done := func(err error) {
		if err == nil {
			stored.Add(1)
		}
	}

	for range bulkRecords {
		key, value := l.nextRecord()
		l.client.produceKeyed(ctx, key, value, done)
	}
	if err := l.client.Flush(ctx); err != nil || stored.Load() != bulkRecords {
		return errors.Join(err, fmt.Errorf("%d of %d records were stored", stored.Load(), bulkRecords))
	}
	return nil
}

// readAll reads one partition after the other.
func (l *keyedLoad) readAll(ctx context.Context) error {
	own, _ := l.client.(oncelogClient)
	records := 0
	for partition := range l.partitions {
		for _, err := range own.Client().Read(ctx, topic, partition, producer.Read{}) {
			if err != nil {
				return err
			}
			records++
		}
	}

	if records != bulkRecords {
		return fmt.Errorf("%d of %d records were read", records, bulkRecords)
	}
	return nil
}
