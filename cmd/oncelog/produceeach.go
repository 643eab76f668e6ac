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
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/input"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

const (
	storeMissing = "store"
	storeAnyway  = "; to store such lines too, add --missing-key store"
)

// validateEach checks the flags beside --idempotency-key-from.
func (c *produceCmd) validateEach() error {
	const flag = "--idempotency-key-from"
	switch pointer, ok := strings.CutPrefix(c.IdempotencyKeyFrom, "each:"); {
	case c.IdempotencyKeyFrom == "" && c.MissingKey == storeMissing:
		return errors.New("--missing-key store needs " + flag + "; without that flag, every line is stored anyway")
	case c.IdempotencyKeyFrom == "":
	case !ok || pointer != "" && pointer != input.Digest && pointer[0] != '/':
		return c.checkEachPlace() // Run reports mistakes inside the pointer, because scripts know their exit code as 1
	case c.Name != "":
		return errors.New(flag + " does not go with --name: either the keys or the positions of the lines tell which are stored")
	case c.Input == outputJSON || c.KeySeparator != "" || c.AsText:
		return errors.New(flag + " takes each key from a JSON value, so it does not go with --input json, --key-separator or --as-text")
	}
	return nil
}

func (c *produceCmd) checkEachPlace() error {
	return checkPlace("--idempotency-key-from", c.IdempotencyKeyFrom, eachPlace, eachDigestPlace)
}

// keyedImport sends lines that each have an idempotency key. It sends one batch at a time, so their order is kept.
type keyedImport struct {
	client    *producer.Client
	topic     string
	retrying  retrying
	request   producer.EachRequest // without values
	mostBytes int                  // of a batch

	lines  []input.Record // of the next batch
	size   int            // of their values
	shares shares         // of that size; nil: mostBytes limits the whole batch, and not each share

	keys input.KeyTally

	stored, leftOut, withoutKey, batches, bytes int64
	nulls                                       int64 // lines that are null, in batches that have stored something
}

// spreadBytes limits a batch that the server spreads over several partitions. Such a batch takes two writes to a bucket
// whatever its size, and the topic's limit is for each partition's share.
const spreadBytes = 3 << 20

// shares has the bytes that a batch has for each partition.
type shares []int

// add counts a line, unless that would take a share beyond a limit. A line without a record key may go to any partition.
func (s shares) add(l *input.Record, limit int) bool {
	if !l.Keyless {
		partition := batch.KeyPartition(l.Key, len(s))
		s = s[partition : partition+1]
	}
	if slices.Max(s)+len(l.Value) > limit {
		return false
	}
	for i := range s {
		s[i] += len(l.Value)
	}
	return true
}

// importKeyed stores the lines whose idempotency keys the topic does not know.
func (c *produceCmd) importKeyed(ctx context.Context, std *stdio, client *producer.Client, topic *openapi.Topic) error {
	most := int(topic.MaxBatchBytes)
	m := &keyedImport{
		client: client, topic: c.Topic, retrying: retrying{c.GiveUpAfter, &outage{out: std.err}}, mostBytes: min(c.batchBytes(), most),
		request: producer.EachRequest{IdempotencyKeyFrom: c.IdempotencyKeyFrom, RecordKeyFrom: c.KeyFrom, Partition: c.Partition},
	}
	if c.KeyFrom != "" { // record keys count towards the topic's limit, and one may be almost as long as its value
		m.mostBytes = min(m.mostBytes, most/2)
	}
	if c.MissingKey == storeMissing {
		m.request.MissingKey = storeMissing // only an equal batch is a retry then, so its size must never change
	} else if c.KeyFrom != "" && topic.Partitions > 1 && c.BatchBytes == nil {
		m.shares = make(shares, topic.Partitions)
	}
	start := time.Now()
	delivering := context.WithoutCancel(ctx) // what has been read is delivered
	err := c.read(std.in, most, 0).feed(ctx, std, sink{
		take: func(l *input.Record) error { return m.add(delivering, l) },
		idle: func() error { return m.flush(delivering) },
	})
	if rest := m.flush(delivering); rest != nil {
		err = rest // it is about an earlier line
	}
	m.summarize(std.err, time.Since(start))
	c.warnOfKeyless(std.err, &m.keys)
	switch {
	case err == nil:
		return nil
	case m.request.MissingKey == storeMissing:
		return fmt.Errorf("not all lines are stored, and a second run may store lines without an idempotency key twice: %w", err)
	}
	return fmt.Errorf("not all lines are stored, and it is safe to run this again: %w", err)
}

// add adds a line to the next batch. It first sends the batch if the line does not fit.
func (m *keyedImport) add(ctx context.Context, l *input.Record) error {
	if len(bytes.TrimSpace(l.Value)) == 0 {
		return nil
	}
	if !m.makeRoom(l) {
		if err := m.flush(ctx); err != nil {
			return err
		}
		m.makeRoom(l) // a line that is too large goes into the batch all the same, and travels alone
	}
	m.lines = append(m.lines, *l)
	m.size += len(l.Value)
	return nil
}

// makeRoom reports whether a line fits into the batch, and if so counts its share.
func (m *keyedImport) makeRoom(l *input.Record) bool {
	size := m.size + len(l.Value)
	switch {
	case len(m.lines) == store.MaxBatchRecords:
		return false
	case m.shares == nil, len(m.lines) == 1 && m.size > m.mostBytes:
		return size <= m.mostBytes
	}
	return size <= spreadBytes && m.shares.add(l, m.mostBytes)
}

// flush sends the batch, unless it is empty. Afterwards it is empty, also if that has failed.
func (m *keyedImport) flush(ctx context.Context) error {
	lines, spread := m.lines, m.size > m.mostBytes && len(m.lines) > 1
	m.lines, m.size = m.lines[:0], 0
	if clear(m.shares); spread {
		return m.sendSpread(ctx, lines)
	}
	return m.send(ctx, lines)
}

// sendSpread tries once to send a batch that is larger than mostBytes. A proxy may refuse it or cut it off, and a slow line
// may take too long. So after any failure, it sends these lines and all later ones in batches of the ordinary size.
func (m *keyedImport) sendSpread(ctx context.Context, lines []input.Record) error {
	request, _ := m.requestFor(lines)
	if answer, err := m.client.AppendEach(ctx, m.topic, request); err == nil {
		m.count(lines, &answer)
		return nil
	}
	m.shares, m.lines = nil, nil
	for i := range lines {
		if err := m.add(ctx, &lines[i]); err != nil {
			return err
		}
	}
	return m.flush(ctx)
}

// requestFor returns the request that stores some lines, and the size of their values.
func (m *keyedImport) requestFor(lines []input.Record) (request producer.EachRequest, size int) {
	request = m.request
	request.Values = make([][]byte, 0, len(lines)+1)
	for i := range lines {
		request.Values, size = append(request.Values, lines[i].Value), size+len(lines[i].Value)
	}
	if request.MissingKey == storeMissing {
		request.Values = append(request.Values, batchMark(lines[0].At))
	}
	return request, size
}

// send sends lines as one batch, or in halves if the server or a proxy takes only smaller requests.
func (m *keyedImport) send(ctx context.Context, lines []input.Record) error {
	if len(lines) == 0 {
		return nil
	}
	request, size := m.requestFor(lines)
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
	case errors.Is(err, producer.CodeInvalidArgument) && !refusal.FromServer:
		return m.sendUpToText(ctx, lines, err)
	case refused && refusal.Status == http.StatusBadRequest:
		return nameLine(refusal, lines)
	case err != nil:
		return err
	}
	m.count(lines, &answer)
	return nil
}

// count adds the outcome of a batch to the totals.
func (m *keyedImport) count(lines []input.Record, answer *openapi.AppendRecordResponse) {
	for i := range lines {
		m.keys.Add(&lines[i])
		m.bytes += int64(len(lines[i].Value))
		if answer.Count > 0 && string(bytes.TrimSpace(lines[i].Value)) == "null" {
			m.nulls++
		}
	}
	m.stored += answer.Count
	m.leftOut += *answer.Duplicates
	if answer.WithoutKey != nil {
		m.withoutKey += *answer.WithoutKey
	}
	m.batches += min(answer.Count, 1)
}

// batchMark returns a blank line that spells a position in spaces and tabs. The server takes a request that equals an
// earlier one for a retry. Without the mark, a line without an idempotency key that is logged twice, each time alone in
// its batch, would be stored only once.
func batchMark(at input.Position) []byte {
	return []byte(strings.NewReplacer("0", " ", "1", "\t").Replace(fmt.Sprintf("%b%032b", at.Line, at.Element)))
}

// sendUpToText is called when the client has refused a batch. It sends the lines before the first one that is not JSON,
// and says what is wrong with that one.
func (m *keyedImport) sendUpToText(ctx context.Context, lines []input.Record, refusal error) error {
	i := slices.IndexFunc(lines, func(l input.Record) bool { return input.SyntaxFault(l.Value) != nil })
	if i < 0 || m.request.MissingKey == storeMissing {
		return refusal
	}
	if err := m.send(ctx, lines[:i]); err != nil {
		return err
	}
	return fmt.Errorf("%v %w%s", lines[i].At, input.NotJSON("--idempotency-key-from", lines[i].Value), storeAnyway)
}

// nameLine makes the refusal of a line name its number in the input. The server counts from the start of the batch.
func nameLine(refusal *producer.Error, lines []input.Record) error {
	if refusal.Problem == nil || len(refusal.Problem.Errors) == 0 {
		return refusal
	}
	fault := refusal.Problem.Errors[0]
	if strings.HasPrefix(fault.Detail, "has no idempotency key") {
		fault.Detail += storeAnyway
	}
	if i, err := strconv.Atoi(strings.TrimPrefix(fault.Pointer, "/records/")); err == nil && i >= 0 && i < len(lines) {
		return fmt.Errorf("%v %s", lines[i].At, fault.Detail)
	}
	return refusal
}

// summarize prints the outcomes.
func (m *keyedImport) summarize(w io.Writer, took time.Duration) {
	fmt.Fprintf(w, "%s stored in %s, %s left out; %s at %s/s\n",
		counted(m.stored, "record", "records"), counted(m.batches, "batch", "batches"), counted(m.leftOut, "duplicate", "duplicates"),
		took.Round(time.Millisecond), byteSize(float64(m.bytes)/max(took.Seconds(), 0.001)))
	if m.withoutKey > 0 {
		fmt.Fprintln(w, counted(m.withoutKey, "record", "records"), "had no idempotency key; a run with other input may store such records again")
	}
	if m.nulls > 0 {
		fmt.Fprintln(w, counted(m.nulls, "record was", "records were"), "null, which --idempotency-key-from stores as a tombstone, without a value, and not as text")
	}
}
