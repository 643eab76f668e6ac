package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
)

// validateEach checks the flags beside --idempotency-key-from.
func (c *produceCmd) validateEach() error {
	const flag = "--idempotency-key-from"
	switch pointer, ok := strings.CutPrefix(c.IdempotencyKeyFrom, "each:"); {
	case c.IdempotencyKeyFrom == "":
	case !ok || pointer != "" && pointer != "digest" && pointer[0] != '/':
		return errors.New(flag + " must be each: and a JSON pointer such as each:/id, or each:digest")
	case c.Name != "":
		return errors.New(flag + " does not go with --name: either the keys or the positions of the lines tell which are stored")
	case c.Input == outputJSON || c.KeySeparator != "" || c.AsText:
		return errors.New(flag + " takes one JSON value on each line, so it does not go with --input json, --key-separator or --as-text")
	}
	return nil
}

// keyedImport sends lines that each have an idempotency key. It sends one batch at a time, so their order is kept.
type keyedImport struct {
	client    *producer.Client
	topic     string
	retrying  retrying
	mostBytes int // of a batch

	request producer.EachRequest // the next batch
	numbers []int                // of its lines
	size    int                  // of its values

	stored, leftOut, batches, bytes int64
}

// importKeyed stores the lines whose idempotency keys the topic does not know. consumed is how many bytes of the input
// have been read.
func (c *produceCmd) importKeyed(ctx context.Context, std *stdio, client *producer.Client, in *lineReader, consumed *atomic.Int64) error {
	m := &keyedImport{
		client: client, topic: c.Topic, retrying: retrying{c.GiveUpAfter, &outage{out: std.err}}, mostBytes: min(int(c.BatchBytes), in.most),
		request: producer.EachRequest{KeyFrom: c.IdempotencyKeyFrom, Partition: c.Partition},
	}
	start := time.Now()
	delivering := context.WithoutCancel(ctx) // what has been read is delivered
	err := feed(ctx, std, in, consumed, sink{
		take: func(l line) error { return m.add(delivering, l) },
		idle: func() error { return m.flush(delivering) },
	})
	if rest := m.flush(delivering); rest != nil {
		err = rest // it is about an earlier line
	}
	m.summarize(std.err, time.Since(start))
	if err != nil {
		return fmt.Errorf("not all lines are stored, and it is safe to run this again: %w", err)
	}
	return nil
}

// add adds a line to the next batch. It first sends the batch if the line does not fit.
func (m *keyedImport) add(ctx context.Context, l line) error {
	switch {
	case len(bytes.TrimSpace(l.Value)) == 0:
		return nil
	case l.ValueFormat != producer.FormatJSON && !json.Valid(l.Value):
		return fmt.Errorf("line %d is not JSON, which --idempotency-key-from needs", l.number)
	case m.size+len(l.Value) > m.mostBytes || len(m.numbers) == store.MaxBatchRecords:
		if err := m.flush(ctx); err != nil {
			return err
		}
	}
	m.request.Values, m.numbers = append(m.request.Values, l.Value), append(m.numbers, l.number)
	m.size += len(l.Value)
	return nil
}

// flush sends the batch, unless it is empty. Afterwards it is empty, also if that has failed.
func (m *keyedImport) flush(ctx context.Context) error {
	if len(m.numbers) == 0 {
		return nil
	}
	defer func() { m.request.Values, m.numbers, m.size = m.request.Values[:0], m.numbers[:0], 0 }()
	var answer openapi.AppendRecordResponse
	err := m.retrying.retry(ctx, func() (err error) {
		answer, err = m.client.AppendEach(ctx, m.topic, m.request)
		return err
	})
	if err != nil {
		return m.nameLine(err)
	}
	m.stored += answer.Count
	m.leftOut += *answer.Duplicates
	m.batches += min(answer.Count, 1)
	m.bytes += int64(m.size)
	return nil
}

// nameLine makes the refusal of a line name its number in the input. The server counts from the start of the batch.
func (m *keyedImport) nameLine(err error) error {
	e, ok := errors.AsType[*producer.Error](err)
	if !ok || e.Problem == nil || len(e.Problem.Errors) == 0 {
		return err
	}
	fault := e.Problem.Errors[0]
	i, notLine := strconv.Atoi(strings.TrimPrefix(fault.Pointer, "/records/"))
	if notLine != nil || i < 0 || i >= len(m.numbers) {
		return err
	}
	return fmt.Errorf("line %d %s", m.numbers[i], fault.Detail)
}

// summarize prints the outcomes.
func (m *keyedImport) summarize(w io.Writer, took time.Duration) {
	fmt.Fprintf(w, "%s stored in %s, %s left out; %s at %s/s\n",
		counted(m.stored, "record", "records"), counted(m.batches, "batch", "batches"), counted(m.leftOut, "duplicate", "duplicates"),
		took.Round(time.Millisecond), byteSize(float64(m.bytes)/max(took.Seconds(), 0.001)))
}
