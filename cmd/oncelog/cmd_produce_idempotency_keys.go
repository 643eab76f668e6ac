package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/fanout"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/input"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
)

const (
	missingKeyStore = "store"
	missingKeyHint  = "; to store such lines too, add --missing-key store"
)

// validateIdempotencyKeyFlags checks the flags beside --idempotency-key-from.
func (c *produceCmd) validateIdempotencyKeyFlags() error {
	const flag = "--idempotency-key-from"
	switch pointer, ok := strings.CutPrefix(c.IdempotencyKeyFrom, "each:"); {
	case c.IdempotencyKeyFrom == "" && c.MissingKey == missingKeyStore:
		return errors.New("--missing-key store needs " + flag + "; without that flag, every line is stored anyway")
	case c.IdempotencyKeyFrom == "":
	case !ok || pointer != "" && pointer != input.Digest && pointer[0] != '/':
		return c.checkIdempotencyKeySelector() // Run reports mistakes inside the pointer, because scripts know their exit code as 1
	case c.Name != "":
		return errors.New(flag + " does not go with --name: either the keys or the positions of the lines tell which are stored")
	case c.Input == outputJSON || c.KeySeparator != "" || c.AsText:
		return errors.New(flag + " takes each key from a JSON value, so it does not go with --input json, --key-separator or --as-text")
	}
	return nil
}

func (c *produceCmd) checkIdempotencyKeySelector() error {
	return checkSelector("--idempotency-key-from", c.IdempotencyKeyFrom, eachSelector, eachDigestSelector)
}

// idempotencyKeyImporter sends lines that each have an idempotency key. It has only one batch for each partition under way, so
// their order is kept.
type idempotencyKeyImporter struct {
	client  *producer.Client
	topic   string
	retrier retryFlags
	request producer.EachRequest // without values

	lines    []input.Record         // to send next
	size     int                    // of their values
	splitter *parallelBatchSplitter // of those lines, as far as it has taken them; nil: they always go as one batch

	mu            sync.Mutex // guards what follows while several batches are under way
	maxBatchBytes int        // of a batch

	keys input.KeyTally

	stored, duplicates, withoutKey, batches, bytes int64
	nulls                                          int64 // lines that are null, in batches that have stored something
}

// produceWithIdempotencyKeys stores the lines whose idempotency keys the topic does not know.
func (c *produceCmd) produceWithIdempotencyKeys(ctx context.Context, std *stdio, client *producer.Client, topic *openapi.Topic) error {
	maxBatchBytes := int(topic.MaxBatchBytes)
	m := &idempotencyKeyImporter{
		client: client, topic: c.Topic, retrier: retryFlags{c.GiveUpAfter, &outageReporter{out: std.err}}, maxBatchBytes: min(c.batchBytes(), maxBatchBytes),
		request: producer.EachRequest{IdempotencyKeyFrom: c.IdempotencyKeyFrom, RecordKeyFrom: c.KeyFrom, Partition: c.Partition},
	}
	if c.KeyFrom != "" { // record keys count towards the topic's limit, and one may be almost as long as its value
		m.maxBatchBytes = min(m.maxBatchBytes, maxBatchBytes/2)
	}
	if c.MissingKey == missingKeyStore {
		m.request.MissingKey = missingKeyStore // only an equal batch is a retry then, so lines must stay in the same batches
	} else if c.KeyFrom != "" && topic.Partitions > 1 {
		m.splitter = newParallelBatchSplitter(*cutPrefixOrNil(c.IdempotencyKeyFrom, "each:"), topic.Partitions)
	}
	start := time.Now()
	delivering := context.WithoutCancel(ctx) // what has been read is delivered
	err := c.startInputReader(std.in, maxBatchBytes, 0).feedSink(ctx, std, recordSink{
		onRecord: func(l *input.Record) error { return m.add(delivering, l) },
		onIdle:   func() error { return m.flush(delivering) },
	})
	if rest := m.flush(delivering); rest != nil {
		err = rest // it is about an earlier line
	}
	m.printSummary(std.err, time.Since(start))
	c.warnAboutMissingRecordKeys(std.err, &m.keys)
	switch {
	case err == nil:
		return nil
	case m.request.MissingKey == missingKeyStore:
		return fmt.Errorf("not all lines are stored, and a second run may store lines without an idempotency key twice: %w", err)
	}
	return fmt.Errorf("not all lines are stored, and it is safe to run this again: %w", err)
}

// add adds a line to those to send next. It first sends them if the line does not fit.
func (m *idempotencyKeyImporter) add(ctx context.Context, l *input.Record) error {
	if len(bytes.TrimSpace(l.Value)) == 0 {
		return nil
	}
	size := m.size + len(l.Value)
	if len(m.lines) == store.MaxBatchRecords || !(size <= maxSplitBytes && m.tryAddToSplitter(l)) && size > m.maxBatchBytes {
		if err := m.flush(ctx); err != nil {
			return err
		}
		m.tryAddToSplitter(l)
	}
	m.lines = append(m.lines, *l)
	m.size += len(l.Value)
	return nil
}

// tryAddToSplitter adds a line to the spread, if that has all earlier lines and can take this one.
func (m *idempotencyKeyImporter) tryAddToSplitter(l *input.Record) bool {
	return m.splitter != nil && m.splitter.lines == len(m.lines) && m.splitter.tryAdd(l, m.maxBatchBytes)
}

// flush sends the lines: as one batch if they fit, and otherwise as the parts of the spread. Afterwards none are left,
// also if that has failed.
func (m *idempotencyKeyImporter) flush(ctx context.Context) error {
	lines, fit := m.lines, m.size <= m.maxBatchBytes || len(m.lines) == 1
	m.lines, m.size = m.lines[:0], 0
	if m.splitter != nil {
		if parts := m.splitter.takeBatches(); !fit {
			return fanout.Each(ctx, parts, func(part []input.Record) error { return m.send(ctx, part) })
		}
	}
	return m.send(ctx, lines)
}

// send sends lines as one batch, or in halves if the server or a proxy takes only smaller requests.
func (m *idempotencyKeyImporter) send(ctx context.Context, lines []input.Record) error {
	if len(lines) == 0 {
		return nil
	}
	request, size := m.request, 0
	request.Values = make([][]byte, 0, len(lines)+1)
	for i := range lines {
		request.Values, size = append(request.Values, lines[i].Value), size+len(lines[i].Value)
	}
	if request.MissingKey == missingKeyStore {
		request.Values = append(request.Values, encodePositionAsWhitespace(lines[0].At))
	}
	var response openapi.AppendRecordResponse
	err := m.retrier.retry(ctx, func() (err error) {
		response, err = m.client.AppendEach(ctx, m.topic, request)
		return err
	})
	refusal, refused := errors.AsType[*producer.Error](err)
	switch half := len(lines) / 2; {
	case refused && refusal.Status == http.StatusRequestEntityTooLarge && half > 0:
		m.mu.Lock()
		m.maxBatchBytes = min(m.maxBatchBytes, size/2)
		m.mu.Unlock()
		if err := m.send(ctx, lines[:half]); err != nil {
			return err
		}
		return m.send(ctx, lines[half:])
	case errors.Is(err, producer.CodeInvalidArgument) && !refusal.FromServer:
		return m.sendUntilInvalidJSON(ctx, lines, err)
	case refused && refusal.Status == http.StatusBadRequest:
		return withInputLineNumber(refusal, lines)
	case err != nil:
		return err
	}
	m.addToTotals(lines, &response)
	return nil
}

// addToTotals adds the outcome of a batch to the totals.
func (m *idempotencyKeyImporter) addToTotals(lines []input.Record, response *openapi.AppendRecordResponse) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range lines {
		m.keys.Add(&lines[i])
		m.bytes += int64(len(lines[i].Value))
		if response.Count > 0 && string(bytes.TrimSpace(lines[i].Value)) == "null" {
			m.nulls++
		}
	}
	m.stored += response.Count
	m.duplicates += *response.Duplicates
	if response.WithoutKey != nil {
		m.withoutKey += *response.WithoutKey
	}
	m.batches += min(response.Count, 1)
}

// encodePositionAsWhitespace returns a blank line that spells a position in spaces and tabs. The server takes a request that equals an
// earlier one for a retry. Without the mark, a line without an idempotency key that is logged twice, each time alone in
// its batch, would be stored only once.
func encodePositionAsWhitespace(at input.Position) []byte {
	return []byte(strings.NewReplacer("0", " ", "1", "\t").Replace(fmt.Sprintf("%b%032b", at.Line, at.Element)))
}

// sendUntilInvalidJSON is called when the client has refused a batch. It sends the lines before the first one that is not JSON,
// and says what is wrong with that one.
func (m *idempotencyKeyImporter) sendUntilInvalidJSON(ctx context.Context, lines []input.Record, refusal error) error {
	i := slices.IndexFunc(lines, func(l input.Record) bool { return input.SyntaxFault(l.Value) != nil })
	if i < 0 || m.request.MissingKey == missingKeyStore {
		return refusal
	}
	if err := m.send(ctx, lines[:i]); err != nil {
		return err
	}
	return fmt.Errorf("%v %w%s", lines[i].At, input.NotJSON("--idempotency-key-from", lines[i].Value), missingKeyHint)
}

// withInputLineNumber makes the refusal of a line name its number in the input. The server counts from the start of the batch.
func withInputLineNumber(refusal *producer.Error, lines []input.Record) error {
	if refusal.Problem == nil || len(refusal.Problem.Errors) == 0 {
		return refusal
	}
	fault := refusal.Problem.Errors[0]
	if strings.HasPrefix(fault.Detail, "has no idempotency key") {
		fault.Detail += missingKeyHint
	}
	if i, err := strconv.Atoi(strings.TrimPrefix(fault.Pointer, "/records/")); err == nil && i >= 0 && i < len(lines) {
		return fmt.Errorf("%v %s", lines[i].At, fault.Detail)
	}
	return refusal
}

// printSummary prints the outcomes.
func (m *idempotencyKeyImporter) printSummary(w io.Writer, took time.Duration) {
	fmt.Fprintf(w, "%s stored in %s, %s left out; %s at %s/s\n",
		pluralize(m.stored, "record", "records"), pluralize(m.batches, "batch", "batches"), pluralize(m.duplicates, "duplicate", "duplicates"),
		took.Round(time.Millisecond), byteSize(float64(m.bytes)/max(took.Seconds(), 0.001)))
	if m.withoutKey > 0 {
		fmt.Fprintln(w, pluralize(m.withoutKey, "record", "records"), "had no idempotency key; a run with other input may store such records again")
	}
	if m.nulls > 0 {
		fmt.Fprintln(w, pluralize(m.nulls, "record was", "records were"), "null, which --idempotency-key-from stores as a tombstone, without a value, and not as text")
	}
}
