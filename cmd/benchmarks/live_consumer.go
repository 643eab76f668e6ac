package main

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

// liveConsumer is the program that receives the records of a liveTurn. Its arguments are LIBRARY ADDRESS TOPIC KIND
// HANDLER_MS. For each line of input, it prints the arrivals since the line before.
var liveConsumer = clientProgram{goFlag: "-live-consumer", script: "live_consumer"}

const (
	liveConsumerName = "live"
	liveConcurrency  = 32
	resultsSuffix    = "-results" // makes the name of the topic that a transform writes to
)

// An arrival says how long after it was sent a record reached its handler.
type arrival struct {
	Number    int     `json:"number"`
	LatencyMs float64 `json:"latencyMs"`
}

// An arrivalRecorder is the handler of Go's liveConsumer.
type arrivalRecorder struct {
	handlerTime time.Duration

	mu       sync.Mutex
	arrivals []arrival
}

// runLiveConsumer is the main function of Go's liveConsumer.
func runLiveConsumer(ctx context.Context) error {
	handlerTime, err := time.ParseDuration(flag.Arg(4) + "ms")
	if err != nil {
		return fmt.Errorf("the arguments are %q, but must be LIBRARY ADDRESS TOPIC KIND HANDLER_MS", flag.Args())
	}
	topic = flag.Arg(2)

	recorder, ended := &arrivalRecorder{handlerTime: handlerTime}, make(chan error, 2)
	go func() { ended <- recorder.consume(ctx, flag.Arg(0), flag.Arg(1), flag.Arg(3)) }()
	go func() { ended <- recorder.reportOnRequest() }()
	return <-ended
}

func (r *arrivalRecorder) reportOnRequest() error {
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		r.mu.Lock()
		arrivals := r.arrivals
		r.arrivals = nil
		r.mu.Unlock()

		if err := json.NewEncoder(os.Stdout).Encode(arrivals); err != nil {
			return err
		}
	}
	return lines.Err()
}

func (r *arrivalRecorder) handle(value []byte) error {
	var record struct {
		Number int     `json:"number"`
		SentMs float64 `json:"sentMs"`
	}
	if err := json.Unmarshal(value, &record); err != nil {
		return err
	}

	r.mu.Lock()
	r.arrivals = append(r.arrivals, arrival{record.Number, unixMilliseconds() - record.SentMs})
	r.mu.Unlock()

	time.Sleep(r.handlerTime)
	return nil
}

func (r *arrivalRecorder) handleAll(_ context.Context, records []producer.Stored) error {
	for _, record := range records {
		if err := r.handle(record.Value); err != nil {
			return err
		}
	}
	return nil
}

func (r *arrivalRecorder) transformAll(ctx context.Context, tx *producer.Tx, records []producer.Stored) error {
	for _, record := range records {
		if err := tx.Send(producer.Record{Topic: topic + resultsSuffix, Value: record.Value}); err != nil {
			return err
		}
	}
	return r.handleAll(ctx, records)
}

func (r *arrivalRecorder) consume(ctx context.Context, library, address, kind string) error {
	if library == "kafka" {
		return r.consumeFromKafka(ctx, address)
	}

	p, err := producer.New(address)
	if err != nil {
		return err
	}

	worker := consumer.Consumer{Topic: topic, Name: liveConsumerName}
	switch kind {
	case "serial":
		return worker.Run(ctx, p.Client(), r.handleAll)
	case "concurrent":
		worker.Concurrency = liveConcurrency
		return worker.Run(ctx, p.Client(), r.handleAll)
	case "transform":
		return worker.Transact(ctx, p, r.transformAll)
	case "push":
		return r.receivePush(ctx, p.Client())
	default:
		return fmt.Errorf("there is no kind of consumer %q", kind)
	}
}

// consumeFromKafka commits after each poll, as oncelog's worker commits before it reads on.
func (r *arrivalRecorder) consumeFromKafka(ctx context.Context, address string) error {
	worker, err := newKafkaWorker(kgo.SeedBrokers(address))
	if err != nil {
		return err
	}
	defer worker.Close()

	for {
		fetches := worker.PollRecords(ctx, 100)
		if err := fetches.Err(); err != nil {
			return err
		}

		for record := range fetches.RecordsAll() {
			if err := r.handle(record.Value); err != nil {
				return err
			}
		}
		if err := worker.CommitUncommittedOffsets(ctx); err != nil {
			return err
		}
	}
}

func (r *arrivalRecorder) receivePush(ctx context.Context, c *producer.Client) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()

	push := openapi.PushRequest{URL: "http://" + listener.Addr().String()}
	if _, err := c.PutPush(ctx, topic, liveConsumerName, push); err != nil {
		return err
	}

	return http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		value, err := io.ReadAll(request.Body)
		if err == nil {
			err = r.handle(value)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
	}))
}
