package endtoend

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// An orderProducer writes text to partition 0 of the topic "orders". It lets one test run over plain HTTP and through
// each client library. The text of an error contains its problem code.
type orderProducer interface {
	// send sends all values without waiting in between. It returns whether the last one was a duplicate.
	send(values ...string) (duplicate bool, err error)
	transact(value string) error
	warnings() string
}

// An orderProducerStarter starts a new instance of a producer. The name may be empty.
type orderProducerStarter func(t *testing.T, url, name string) orderProducer

// forEachOrderProducer runs a test in parallel for plain HTTP and for the three client libraries.
func forEachOrderProducer(t *testing.T, test func(t *testing.T, start orderProducerStarter)) {
	t.Helper()
	for name, start := range map[string]orderProducerStarter{
		"HTTP": startHTTPOrderProducer, "Go": startGoOrderProducer,
		"Python": startPythonOrderProducer, "TypeScript": startTypeScriptOrderProducer,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, start)
		})
	}
}

// An httpOrderProducer follows the rules of docs/producers.md without a client library.
type httpOrderProducer struct {
	url                 string
	pid, epoch, nextSeq int64
}

func startHTTPOrderProducer(t *testing.T, url, name string) orderProducer {
	t.Helper()
	method, path := http.MethodPost, "/producers"
	if name != "" {
		method, path = http.MethodPut, "/producers/"+name
	}

	p := &httpOrderProducer{url: url}
	var claim struct {
		PID, Epoch int64
		Partitions []struct{ NextSeq int64 }
	}
	must(t, p.request(method, path, struct{}{}, &claim))

	p.pid, p.epoch = claim.PID, claim.Epoch
	if len(claim.Partitions) > 0 {
		p.nextSeq = claim.Partitions[0].NextSeq
	}
	return p
}

func (p *httpOrderProducer) send(values ...string) (duplicate bool, err error) {
	var inFlight errgroup.Group
	var lastAck *openapi.AppendResponse
	for batch := range slices.Chunk(values, 2500) {
		body, ack := p.nextBatch(batch...), new(openapi.AppendResponse)
		body["pid"], body["epoch"], lastAck = p.pid, p.epoch, ack
		inFlight.Go(func() error { return p.request(http.MethodPost, "/topics/orders/partitions/0/batches", body, ack) })
	}

	err = inFlight.Wait()
	return lastAck.Duplicate, err
}

func (p *httpOrderProducer) transact(value string) error {
	batch := p.nextBatch(value)
	batch["topic"], batch["partition"] = "orders", 0
	body := map[string]any{"pid": p.pid, "epoch": p.epoch, "appends": []any{batch}}
	return p.request(http.MethodPost, "/transactions", body, new(any))
}

func (*httpOrderProducer) warnings() string { return "" }

func (p *httpOrderProducer) nextBatch(values ...string) map[string]any {
	var records []any
	for _, value := range values {
		records = append(records, map[string]string{"valueText": value})
	}

	batch := map[string]any{"baseSeq": p.nextSeq, "records": records}
	p.nextSeq += int64(len(values))
	return batch
}

// request sends the same request until it gets a response with a status below 500.
func (p *httpOrderProducer) request(method, path string, body, result any) error {
	encoded, err := json.Marshal(body)
	if err != nil {
		return err
	}

	var status int
	var received []byte
	err = poll(startTimeout, func() error {
		request, err := http.NewRequest(method, p.url+path, bytes.NewReader(encoded))
		if err != nil {
			return err
		}
		request.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()

		status = response.StatusCode
		received, err = io.ReadAll(response.Body)
		return errors.Join(err, errorUnless(status < http.StatusInternalServerError, "status %d: %s", status, received))
	})
	if err != nil {
		return err
	}

	if status >= http.StatusBadRequest {
		return fmt.Errorf("status %d: %s", status, received)
	}
	return json.Unmarshal(received, result)
}

type goOrderProducer struct {
	producer *producer.Producer
	log      syncBuffer
}

func startGoOrderProducer(t *testing.T, url, name string) orderProducer {
	t.Helper()
	return newGoOrderProducer(t, url, producer.WithName(name))
}

func newGoOrderProducer(t *testing.T, url string, option producer.Option) *goOrderProducer {
	t.Helper()
	p := &goOrderProducer{}
	var err error
	p.producer, err = producer.New(url, option, producer.WithLogger(slog.New(slog.NewTextHandler(&p.log, nil))))
	must(t, err)
	t.Cleanup(func() { _ = p.producer.Close(context.Background()) }) // the tests check the result of each record
	return p
}

func (p *goOrderProducer) send(values ...string) (duplicate bool, err error) {
	ctx := context.Background()
	var futures []producer.Future
	for _, value := range values {
		futures = append(futures, p.producer.Send(ctx, producer.Record{Topic: "orders", Value: []byte(value)}))
	}

	for _, future := range futures {
		ack, err := future.Wait(ctx)
		if err != nil {
			return false, err
		}
		duplicate = ack.Duplicate
	}
	return duplicate, nil
}

func (p *goOrderProducer) transact(value string) error {
	return p.producer.Transact(context.Background(), func(tx *producer.Tx) error {
		return tx.Send(producer.Record{Topic: "orders", Value: []byte(value)})
	})
}

func (p *goOrderProducer) warnings() string { return p.log.String() }

// A scriptOrderProducer controls a program in testdata. Each line of the program's input is "send" or "transact",
// followed by values. The program responds with a line that is "stored", "duplicate" or an error.
type scriptOrderProducer struct {
	calls   io.Writer
	results *bufio.Scanner
	stderr  syncBuffer
}

func startPythonOrderProducer(t *testing.T, url, name string) orderProducer {
	t.Helper()
	return startScriptOrderProducer(t, findPython(t), "-B", "testdata/order_producer.py", url, name)
}

func startTypeScriptOrderProducer(t *testing.T, url, name string) orderProducer {
	t.Helper()
	return startScriptOrderProducer(t, testenv.FindNode(t), "testdata/order_producer.mjs", url, name)
}

func startScriptOrderProducer(t *testing.T, program string, args ...string) *scriptOrderProducer {
	t.Helper()
	ctx, kill := context.WithTimeout(t.Context(), 5*time.Minute)
	p, cmd := &scriptOrderProducer{}, exec.CommandContext(ctx, program, args...)
	cmd.Env = append(cmd.Environ(), "PYTHONPATH=../../../openapi/clients/python/src")
	cmd.Stderr = &p.stderr
	t.Cleanup(func() {
		kill()
		_ = cmd.Wait() // it only reports the kill
	})

	stdin, err := cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())

	p.calls, p.results = stdin, bufio.NewScanner(stdout)
	return p
}

func (p *scriptOrderProducer) send(values ...string) (duplicate bool, err error) {
	return p.call("send " + strings.Join(values, " "))
}

func (p *scriptOrderProducer) transact(value string) error {
	_, err := p.call("transact " + value)
	return err
}

func (p *scriptOrderProducer) warnings() string { return p.stderr.String() }

func (p *scriptOrderProducer) call(line string) (duplicate bool, err error) {
	if _, err := fmt.Fprintln(p.calls, line); err != nil || !p.results.Scan() {
		return false, fmt.Errorf("the program has ended: %s", &p.stderr)
	}

	result := p.results.Text()
	return result == "duplicate", errorUnless(result == "stored" || result == "duplicate", "%s", result)
}

// findPython returns a Python that can run the client, or skips the test.
func findPython(t *testing.T) string {
	t.Helper()
	python := cmp.Or(os.Getenv("ONCELOG_PYTHON"), "python3")
	testenv.NeedVersion(t, "Python 3.15 or newer with urllib3 and certifi, as python3 or in ONCELOG_PYTHON",
		python, "-c", "import certifi, sys, urllib3; sys.exit(sys.version_info < (3, 15))")
	return python
}
