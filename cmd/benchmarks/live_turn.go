package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncelog/oncelog/openapi"
)

// These are the figures of a liveTurn. The counts include its warm-up.
const (
	medianLatency    = "median in µs"
	tailLatency      = "99th percentile in µs"
	burstTime        = "ms until the last record"
	consumerRequests = "consumer's requests"
	bucketWrites     = "bucket writes"
)

const (
	liveWarmUp    = 1500 * time.Millisecond
	burstInterval = 10 * time.Millisecond // the producer sends all records that are due this often
	// A record that has not arrived this long after the last one was sent gets an infinite latency.
	arrivalTimeout = 20 * time.Second
	// probeNumber is the number of the record that shows that the consumer is running. The others count from 0.
	probeNumber = -1
)

// A liveTurn measures one scenario with one target, on a new topic. This process is the producer. The consumer runs
// in other processes, which live_consumer.go describes.
type liveTurn struct {
	liveScenario
	target, address string
	warmUp          time.Duration

	producer    keyedClient
	consumers   []clientProcess
	latenciesMs map[int]float64 // of the records that have arrived, by their number
}

func (t *liveTurn) measure(ctx context.Context) (figures map[string]float64, err error) {
	if err := t.createTopics(ctx); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stopClientProcesses(t.consumers), t.deleteTopics(ctx)) }()

	switch t.load {
	case burstLoad:
		return t.measureBurstAfterPause(ctx)
	case takeoverLoad:
		return t.measureTakeover(ctx)
	default:
		return t.measureSteadyTraffic(ctx)
	}
}

func (t *liveTurn) measureSteadyTraffic(ctx context.Context) (figures map[string]float64, err error) {
	if err := t.startConsumers(ctx); err != nil {
		return nil, err
	}
	syscall.Sync() // otherwise this turn's fsyncs would wait for data that Kafka has left unwritten

	before, err := t.readCounters(ctx)
	if err != nil {
		return nil, err
	}

	records := t.recordsIn(t.warmUp + *liveDuration)
	if err := t.sendSteadily(ctx, records); err != nil {
		return nil, err
	}
	if err := t.collectArrivals(records + 1); err != nil { // with the probe
		return nil, err
	}

	if figures, err = t.readCounters(ctx); err != nil {
		return nil, err
	}
	for name, count := range before {
		figures[name] -= count
	}

	latencies := t.sortedMicroseconds(t.recordsIn(t.warmUp), records)
	figures[medianLatency], figures[tailLatency] = median(latencies), latencies[len(latencies)*99/100]
	return figures, nil
}

func (t *liveTurn) recordsIn(d time.Duration) int {
	return int(math.Ceil(d.Seconds() * float64(t.load.perSecond)))
}

func (t *liveTurn) createTopics(ctx context.Context) (err error) {
	topic = "t" + rand.Text()
	if isKafka(t.target) {
		// By default, franz-go waits 10 ms for a batch to fill, which would hide the consumer's latency. It also
		// compresses with Snappy, which kafkajs cannot read.
		t.producer, err = newKafkaClient(ctx, t.address, t.partitions,
			kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
		return err
	}

	connected, err := connectOncelog(ctx, t.address, t.partitions)
	if err != nil {
		return err
	}

	own, _ := connected.(oncelogClient)
	t.producer = own
	_, _, err = own.Client().PutTopic(ctx, topic+resultsSuffix, openapi.PutTopicRequest{})
	if err != nil {
		return err
	}
	return disableSyncing(ctx, topic+resultsSuffix)
}

func (t *liveTurn) deleteTopics(ctx context.Context) (err error) {
	if own, ok := t.producer.(oncelogClient); ok {
		err = own.Client().DeleteTopic(ctx, topic+resultsSuffix)
	}
	return errors.Join(err, t.producer.deleteTopicAndClose(ctx))
}

// startConsumers returns when a first record has arrived, so that the measurement does not include the time to start
// a program or to join a consumer group.
func (t *liveTurn) startConsumers(ctx context.Context) error {
	handlerMs := strconv.FormatInt(t.load.handlerTime.Milliseconds(), 10)
	for range t.load.programs {
		process, err := liveConsumer.start(ctx, t.language, t.target, t.address, topic, t.kind, handlerMs)
		if err != nil {
			return err
		}
		t.consumers = append(t.consumers, process)
	}

	key, value := liveRecord(probeNumber)
	if err := t.producer.produceKeyedSync(ctx, key, value); err != nil {
		return err
	}

	t.latenciesMs = map[int]float64{}
	if err := t.collectArrivals(1); err != nil {
		return err
	}
	if len(t.latenciesMs) == 0 {
		return fmt.Errorf("the consumer got no record within %v", arrivalTimeout)
	}
	return nil
}

// liveRecord returns a record of about 100 bytes, with its number and the current time.
func liveRecord(number int) (key, value []byte) {
	return []byte(strconv.Itoa(number)),
		fmt.Appendf(nil, `{"number":%d,"sentMs":%.3f,"padding":"%044d"}`, number, unixMilliseconds(), 0)
}

func unixMilliseconds() float64 { return float64(time.Now().UnixMicro()) / 1000 }

func (t *liveTurn) sendSteadily(ctx context.Context, records int) error {
	return t.send(ctx, 0, records, time.Second/time.Duration(t.load.perSecond))
}

// send sends records at the given interval, numbered from first, and waits until they are stored.
func (t *liveTurn) send(ctx context.Context, first, records int, interval time.Duration) error {
	outcomes := make(chan error, records)

	start := time.Now()
	for i := range records {
		due := (time.Duration(i) * interval).Truncate(burstInterval)
		time.Sleep(time.Until(start.Add(due)))

		key, value := liveRecord(first + i)
		t.producer.produceKeyed(ctx, key, value, func(err error) { outcomes <- err })
	}

	for range records {
		if err := <-outcomes; err != nil {
			return err
		}
	}
	return nil
}

// collectArrivals polls the consumers until that many records have arrived, or arrivalTimeout has passed.
func (t *liveTurn) collectArrivals(records int) error {
	for start := time.Now(); len(t.latenciesMs) < records && time.Since(start) < arrivalTimeout; {
		time.Sleep(50 * time.Millisecond)

		for _, process := range t.consumers {
			var arrivals []arrival
			if err := process.request("", &arrivals); err != nil {
				return err
			}

			for _, a := range arrivals {
				if _, isRepeated := t.latenciesMs[a.Number]; isRepeated {
					return fmt.Errorf("record %d reached a handler twice", a.Number)
				}
				t.latenciesMs[a.Number] = a.LatencyMs
			}
		}
	}
	return nil
}

// sortedMicroseconds returns the latencies of the records from first up to end.
func (t *liveTurn) sortedMicroseconds(first, end int) (latencies []float64) {
	for number := first; number < end; number++ {
		ms, hasArrived := t.latenciesMs[number]
		if !hasArrived {
			ms = math.Inf(1)
		}
		latencies = append(latencies, math.Round(ms*1000))
	}

	slices.Sort(latencies)
	return latencies
}

func (t *liveTurn) readCounters(ctx context.Context) (map[string]float64, error) {
	if isKafka(t.target) {
		return map[string]float64{}, nil
	}
	return readServerCounters(ctx, t.address)
}
