//go:build ignore

// Command driver calls the Go producer for the test scenarios that the Go, Python and TypeScript producers share.
// drivers.py describes the commands that it reads from stdin, and the lines that it writes to stdout.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/oncelog/oncelog/producer"
)

type command struct {
	Do string

	URL, Name string
	Resume    bool
	Timeout   float64

	Method, Then string
	Senders      [][]record
	CloseAfter   float64 `json:"close_after"`
}

type record struct {
	Call              int
	Topic, Key, Value string
	Partition         *int
	IdempotencyKey    string `json:"idempotency_key"`
	Pause, Cancel     float64
	Create            []struct{ URL, Body string }
}

// prepare does what must precede the record's call.
func (r record) prepare(ctx context.Context) {
	time.Sleep(seconds(r.Pause))
	for _, topic := range r.Create {
		if err := createTopic(ctx, topic.URL, topic.Body); err != nil {
			panic(err)
		}
	}
}

func createTopic(ctx context.Context, url, body string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")

	response, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		return err
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		return errors.New("the topic was not created: " + response.Status)
	}
	return response.Body.Close()
}

func (r record) toProducerRecord() producer.Record {
	converted := producer.Record{Topic: r.Topic, Partition: r.Partition, Value: []byte(r.Value)}
	if r.Key != "" {
		converted.Key = []byte(r.Key)
	}
	return converted
}

func (r record) report(ack producer.Ack, err error) {
	fields := object{"partition": ack.Partition, "duplicate": ack.Duplicate}
	if ack.Offset >= 0 {
		fields["offset"] = ack.Offset
	}
	say(object{"call": r.Call, "ack": fields, "error": describe(err)})
}

type object = map[string]any

var outputMu sync.Mutex

func say(line object) {
	outputMu.Lock()
	defer outputMu.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(line); err != nil {
		panic(err)
	}
}

func describe(err error) object {
	if err == nil {
		return nil
	}

	fields := object{
		"code":    "exception",
		"outcome": producer.OutcomeOf(err),
		"status":  0,
		"message": err.Error(),
		"stopped": errors.Is(err, producer.CodeStopped) && !errors.Is(err, producer.CodeClosed),
	}
	if e, ok := errors.AsType[*producer.Error](err); ok {
		fields["code"], fields["status"] = e.Code, e.Status
	}
	return fields
}

// warningWriter passes on each line of the client's log.
type warningWriter struct{}

func (warningWriter) Write(line []byte) (int, error) {
	say(object{"warning": string(line)})
	return len(line), nil
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

type driver struct {
	producer *producer.Producer

	// Send takes other paths than SendFunc, so a write that ends with a flush or a close uses it instead.
	usesFutures bool
	mu          sync.Mutex
	unread      []sentRecord
}

type sentRecord struct {
	record
	future producer.Future
}

func (d *driver) open(c command) (err error) {
	options := []producer.Option{producer.WithDeliveryTimeout(seconds(c.Timeout))}
	if c.Name != "" {
		options = append(options, producer.WithName(c.Name))
	}
	if c.Resume {
		options = append(options, producer.WithResume())
	}

	d.producer, err = producer.New(c.URL, options...)
	return err
}

func (d *driver) write(ctx context.Context, c command) error {
	methods := map[string]func(context.Context, []record){"send": d.send, "append": d.append, "transaction": d.transact}
	d.usesFutures = c.Then != "wait"
	defer d.reportFutures(ctx)

	var senders sync.WaitGroup
	for _, records := range c.Senders {
		senders.Go(func() { methods[c.Method](ctx, records) })
	}
	if c.CloseAfter > 0 {
		time.Sleep(seconds(c.CloseAfter))
		_ = d.producer.Close(ctx) // The second call, below, reports the error.
	}
	senders.Wait()

	switch c.Then {
	case "flush":
		return d.producer.Flush(ctx)
	case "close":
		return d.producer.Close(ctx)
	default:
		return nil
	}
}

func (d *driver) send(ctx context.Context, records []record) {
	for _, r := range records {
		r.prepare(ctx)
		if !d.usesFutures {
			d.producer.SendFunc(ctx, r.toProducerRecord(), r.report)
			continue
		}

		future := d.producer.Send(ctx, r.toProducerRecord())
		d.mu.Lock()
		d.unread = append(d.unread, sentRecord{r, future})
		d.mu.Unlock()
	}
}

// reportFutures does not wait, so a record that has no result after a flush or a close gets an error.
func (d *driver) reportFutures(ctx context.Context) {
	ended, cancel := context.WithCancel(ctx)
	cancel()

	for _, sent := range d.unread {
		sent.report(sent.future.Wait(ended))
	}
	d.unread = nil
}

func (d *driver) append(ctx context.Context, records []record) {
	for _, r := range records {
		r.prepare(ctx)
		callCtx, cancel := context.WithCancel(ctx)
		if r.Cancel > 0 {
			time.AfterFunc(seconds(r.Cancel), cancel)
		}

		ack, err := d.producer.Append(callCtx, r.toProducerRecord(), r.IdempotencyKey)
		if callCtx.Err() != nil && errors.Is(err, context.Canceled) {
			// A call that is cancelled between two attempts has the code of its last failure.
			err = &producer.Error{Code: producer.CodeCanceled, Outcome: producer.OutcomeOf(err), Err: err}
		}
		r.report(ack, err)
		cancel()
	}
}

func (d *driver) transact(ctx context.Context, records []record) {
	err := d.producer.Transact(ctx, func(tx *producer.Tx) error {
		for _, r := range records {
			if err := tx.Send(r.toProducerRecord()); err != nil {
				return err
			}
		}
		return nil
	})

	for _, r := range records {
		say(object{"call": r.Call, "ack": object{}, "error": describe(err)}) // Transact does not return the places.
	}
}

func (d *driver) run(ctx context.Context, c command) error {
	switch c.Do {
	case "open":
		return d.open(c)
	case "write":
		return d.write(ctx, c)
	default:
		return d.producer.Close(ctx)
	}
}

func main() {
	slog.SetDefault(slog.New(slog.NewTextHandler(warningWriter{}, nil)))

	var d driver
	commands := json.NewDecoder(os.Stdin)
	for {
		var c command
		if commands.Decode(&c) != nil {
			return
		}
		say(object{"done": true, "error": describe(d.run(context.Background(), c))})
	}
}
