package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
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
	request   producer.EachRequest // without values
	mostBytes int                  // of a batch

	lines []line // of the next batch
	size  int    // of their values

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
	case m.size+len(l.Value) > m.mostBytes || len(m.lines) == store.MaxBatchRecords:
		if err := m.flush(ctx); err != nil {
			return err
		}
	}
	m.lines = append(m.lines, l)
	m.size += len(l.Value)
	return nil
}

// flush sends the batch, unless it is empty. Afterwards it is empty, also if that has failed.
func (m *keyedImport) flush(ctx context.Context) error {
	err := m.send(ctx, m.lines)
	m.lines, m.size = m.lines[:0], 0
	return err
}

// send sends lines as one batch, or in halves if the server or a proxy takes only smaller requests.
func (m *keyedImport) send(ctx context.Context, lines []line) error {
	if len(lines) == 0 {
		return nil
	}
	request, size := m.request, 0
	for i := range lines {
		request.Values, size = append(request.Values, lines[i].Value), size+len(lines[i].Value)
	}
	var answer openapi.AppendRecordResponse
	err := m.retrying.retry(ctx, func() (err error) {
		answer, err = m.client.AppendEach(ctx, m.topic, request)
		return err
	})
	refusal, refused := errors.AsType[*producer.Error](err)
	switch half := len(lines) / 2; {
	case refused && refusal.Status == http.StatusRequestEntityTooLarge && half > 0:
		m.mostBytes = min(m.mostBytes, size/2)
		if err := m.send(ctx, lines[:half]); err != nil {
			return err
		}
		return m.send(ctx, lines[half:])
	case refused && refusal.Status == http.StatusBadRequest:
		return nameLine(refusal, lines)
	case err != nil:
		return err
	}
	m.stored += answer.Count
	m.leftOut += *answer.Duplicates
	m.batches += min(answer.Count, 1)
	m.bytes += int64(size)
	return nil
}

// nameLine makes the refusal of a line name its number in the input. The server counts from the start of the batch.
func nameLine(refusal *producer.Error, lines []line) error {
	if refusal.Problem == nil || len(refusal.Problem.Errors) == 0 {
		return refusal
	}
	fault := refusal.Problem.Errors[0]
	if i, err := strconv.Atoi(strings.TrimPrefix(fault.Pointer, "/records/")); err == nil && i >= 0 && i < len(lines) {
		return fmt.Errorf("line %d %s", lines[i].number, fault.Detail)
	}
	return refusal
}

// summarize prints the outcomes.
func (m *keyedImport) summarize(w io.Writer, took time.Duration) {
	fmt.Fprintf(w, "%s stored in %s, %s left out; %s at %s/s\n",
		counted(m.stored, "record", "records"), counted(m.batches, "batch", "batches"), counted(m.leftOut, "duplicate", "duplicates"),
		took.Round(time.Millisecond), byteSize(float64(m.bytes)/max(took.Seconds(), 0.001)))
}
