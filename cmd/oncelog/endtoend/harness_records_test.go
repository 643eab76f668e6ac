package endtoend

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// appendText appends one text record without a producer id.
func appendText(t *testing.T, g *serverProcess, topic, text string) {
	t.Helper()
	if _, err := g.client.Append(t.Context(), topic, 0, openapi.AppendRequest{Records: []openapi.AppendRecord{{ValueText: &text}}}); err != nil {
		t.Fatal(err)
	}
}

// appendRecords stores records in one batch.
func (g *serverProcess) appendRecords(topic string, partition int, records ...batch.Record) {
	g.tb.Helper()
	var b batch.Builder
	for _, r := range records {
		r.Timestamp = batch.NoTimestamp
		b.Add(&r)
	}
	if _, err := g.client.AppendBatch(context.Background(), topic, partition, producer.BatchOptions{}, b.Encode().Bytes); err != nil {
		g.tb.Fatal(err)
	}
}

func textRecord(text string) batch.Record {
	return batch.Record{Value: []byte(text), ValueForm: batch.FormText}
}

// appendTexts appends one batch of texts to the first partition of a topic.
func (g *serverProcess) appendTexts(topic string, texts ...string) {
	g.tb.Helper()
	var b batch.Builder
	for _, text := range texts {
		b.Add(&batch.Record{Value: []byte(text), ValueForm: batch.FormText, Timestamp: batch.NoTimestamp})
	}

	resp, err := http.Post(g.url+"/topics/"+topic+"/partitions/0/batches", batch.ContentType, bytes.NewReader(b.Encode().Bytes))
	if err != nil {
		g.tb.Error(err)
		return
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		g.tb.Errorf("append to %s: got %s, want 200 OK", topic, resp.Status)
	}
}

func jsonRecord(key, value string) batch.Record {
	return batch.Record{Key: []byte(key), KeyForm: batch.FormText, Value: []byte(value), ValueForm: batch.FormJSON}
}

// countRecords returns the number of records that have been appended to a topic's first partitions.
func (g *serverProcess) countRecords(topic string, partitions int) (n int64) {
	g.tb.Helper()
	for partition := range partitions {
		p, err := g.client.Partition(context.Background(), topic, partition)
		if err != nil {
			g.tb.Fatal(err)
		}
		n += p.NextOffset
	}
	return n
}

// waitForOffset waits until the next offset of partition 0 is at least offset. It fails the test if the producer
// reports on done before that.
func waitForOffset(t *testing.T, g *serverProcess, topic string, offset int64, done chan error) {
	t.Helper()
	for ; ; time.Sleep(2 * time.Millisecond) {
		ended := len(done) > 0
		p, err := g.client.Partition(t.Context(), topic, 0)
		if err != nil {
			t.Fatal(err)
		}
		if p.NextOffset >= offset {
			return
		}
		if ended {
			t.Fatalf("the producer ended at offset %d, want at least %d: %v", p.NextOffset, offset, <-done)
		}
	}
}

// incompressibleText returns random letters that depend only on the seed. The server's compression looks for
// repetitions, so it stores them as they are: they fill a disk, and a test can find them in the file.
func incompressibleText(seed int64, length int) string {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	rnd, text := rand.New(rand.NewPCG(uint64(seed), 0)), make([]byte, length)
	for i := range text {
		text[i] = letters[rnd.IntN(len(letters))]
	}
	return string(text)
}

// customerRecords returns events whose keys cycle through the customers. Each value begins with the event's number.
func customerRecords(first, events, customers int, filler string) (records []batch.Record) {
	for n := first; n < first+events; n++ {
		r := textRecord(strconv.Itoa(n) + filler)
		r.Key = fmt.Append(nil, "cus_", n%customers)
		records = append(records, r)
	}
	return records
}

// manualProducer is an idempotent producer whose epoch and sequence numbers the test chooses for each request.
type manualProducer struct {
	g         *serverProcess
	topic     string
	partition int
	pid       int64
}

func (g *serverProcess) newManualProducer(topic string, partition int) *manualProducer {
	g.tb.Helper()
	id, err := g.client.AllocateProducer(context.Background())
	if err != nil {
		g.tb.Fatal(err)
	}
	return &manualProducer{g: g, topic: topic, partition: partition, pid: id.PID}
}

// id returns the producer's id as the server and the page print it.
func (s *manualProducer) id() string { return strconv.FormatInt(s.pid, 10) }

// send appends a batch of JSON values.
func (s *manualProducer) send(epoch, baseSeq int64, values ...string) (openapi.AppendResponse, error) {
	return s.sendWith(s.g.client, epoch, baseSeq, values...)
}

func (s *manualProducer) sendWith(
	client *producer.Client, epoch, baseSeq int64, values ...string,
) (openapi.AppendResponse, error) {
	var b batch.Builder
	for i, v := range values {
		b.Add(&batch.Record{
			Key: fmt.Appendf(nil, "order-%d", baseSeq+int64(i)), KeyForm: batch.FormText,
			Value: []byte(v), ValueForm: batch.FormJSON, Timestamp: batch.NoTimestamp,
		})
	}
	seq := &producer.Sequence{PID: s.pid, Epoch: epoch, BaseSeq: baseSeq}
	return client.AppendBatch(context.Background(), s.topic, s.partition, producer.BatchOptions{Sequence: seq}, b.Build().Bytes)
}

// mustSend sends a batch that must be accepted.
func (s *manualProducer) mustSend(epoch, baseSeq int64, values ...string) openapi.AppendResponse {
	s.g.tb.Helper()
	r, err := s.send(epoch, baseSeq, values...)
	if err != nil {
		s.g.tb.Fatal(err)
	}
	return r
}

// wantRefused sends a batch and expects the error code. It asks the server not to wait for earlier batches.
func (s *manualProducer) wantRefused(code producer.Code, epoch, baseSeq int64, values ...string) {
	s.g.tb.Helper()
	client, err := producer.NewClient(s.g.url, producer.WithHeader("Prefer", "wait=0"))
	if err != nil {
		s.g.tb.Fatal(err)
	}
	defer client.CloseIdleConnections()
	if _, err := s.sendWith(client, epoch, baseSeq, values...); err == nil || !strings.Contains(err.Error(), string(code)) {
		s.g.tb.Fatalf("got %v, want %s", err, code)
	}
}

// countAppended returns the number of records ever appended to a topic, or 0 if the topic does not exist.
func countAppended(t *testing.T, g *serverProcess, topic string) (n int64) {
	t.Helper()
	d, err := g.client.Topic(t.Context(), topic)
	for i := range d.Partitions {
		p, err := g.client.Partition(t.Context(), topic, i)
		if err != nil {
			t.Fatal(err)
		}
		n += p.NextOffset
	}
	if err != nil && !errors.Is(err, producer.CodeUnknownTopic) {
		t.Fatal(err)
	}

	return n
}

func textBatch(value string) []byte {
	var b batch.Builder
	b.Add(&batch.Record{Value: []byte(value), ValueForm: batch.FormText, Timestamp: batch.NoTimestamp})
	return b.Build().Bytes
}

// appendForms appends records of every form.
func appendForms(t *testing.T, g *serverProcess, topic string, partition int) {
	t.Helper()
	text, blob, at := "text", "AP8=", []byte(`"2001-02-03T04:05:06.789Z"`)
	_, err := g.client.Append(t.Context(), topic, partition, openapi.AppendRequest{Records: []openapi.AppendRecord{
		{ValueText: &text, Key: &text, Timestamp: at},
		{ValueBase64: &blob, KeyBase64: &blob, Headers: []openapi.Header{{Name: "a", Value: "1"}, {Name: "a", Value: ""}}},
		{Value: []byte(`{"a": [1, null]}`)},
		{Value: []byte("null"), Key: &text},
	}})
	if err != nil {
		t.Fatal(err)
	}

	resp, err := http.Post(fmt.Sprintf("%s/topics/%s/partitions/%d/batches", g.url, topic, partition), "image/png",
		strings.NewReader("\x89PNG"))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("got %s, want 200", resp.Status)
	}
}

// storedRecords reads a partition, without the offsets.
func storedRecords(t *testing.T, g *serverProcess, topic string, partition int) (all []openapi.StoredRecord) {
	t.Helper()
	for r, err := range g.client.Read(t.Context(), topic, partition, producer.Read{Limit: 10_000}) {
		if err != nil {
			t.Fatal(err)
		}
		r.JSON.Offset = 0
		all = append(all, *r.JSON)
	}
	return all
}

// expectCopy compares all records of a topic.
func expectCopy(t *testing.T, from, to *serverProcess, topic string) {
	t.Helper()
	d, err := from.client.Topic(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}

	for n := range d.Partitions {
		want, got := storedRecords(t, from, topic, n), storedRecords(t, to, topic, n)
		if len(want) != len(got) || len(want) == 0 && n == 0 {
			t.Errorf("%s/%d: got %d records, want %d, and at least one in partition 0", topic, n, len(got), len(want))
		}
		for i := range min(len(want), len(got)) {
			if !reflect.DeepEqual(want[i], got[i]) {
				t.Fatalf("%s/%d: record %d is\n%+v, want\n%+v", topic, n, i, got[i], want[i])
			}
		}
	}
}
