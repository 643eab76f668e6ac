package kafka_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest"
)

var now = time.Now().Truncate(time.Millisecond)

// record returns a record without a timestamp, after applying the changes to it.
func record(form batch.Form, value string, change ...func(*batch.Record)) batch.Record {
	r := batch.Record{Value: []byte(value), ValueForm: form, Timestamp: batch.NoTimestamp}
	for _, f := range change {
		f(&r)
	}
	return r
}

func withContentType(contentType string) func(*batch.Record) {
	return func(r *batch.Record) { r.ContentType = contentType }
}

// avro is a record of schema 7 that happens to be valid UTF-8.
const avro = "\x00\x00\x00\x00\x07\x22\x08lamp"

// recordForms lists records in all forms, with the headers that an ordinary Kafka consumer sees on them.
var recordForms = []struct {
	record  batch.Record
	headers string
}{
	{record(batch.FormJSON, `{"a": 1}`), ""},
	{record(batch.FormJSON, `[1, 2]`), ""},
	{record(batch.FormJSON, `42`), "content-type=application/json"},
	{record(batch.FormJSON, `"text"`), "content-type=application/json"},
	{record(batch.FormText, `text`), ""},
	{record(batch.FormText, ``), ""},
	{record(batch.FormText, `{not JSON`), "content-type=text/plain"},
	{record(batch.FormText, `{"a": 1}`), "content-type=text/plain"},
	{record(batch.FormBytes, "\xff\x00"), ""},
	{record(batch.FormBytes, "UTF-8"), "content-type=application/octet-stream"},
	{record(batch.FormRaw, "a,b", withContentType("text/csv")), "content-type=text/csv"},
	{
		record(batch.FormRaw, strings.Repeat("[", 9000)+strings.Repeat("]", 9000), withContentType("application/json")),
		"content-type=application/json",
	},
	{record(batch.FormRaw, `{"cut":"\ud83d"}`, withContentType("application/json")), "content-type=application/json"},
	{record(batch.FormRaw, `{"a":1,"a":2}`, withContentType("application/json")), "content-type=application/json"},
	{record(batch.FormRaw, "", withContentType("application/json")), "content-type=application/json"},
	{record(batch.FormRaw, "", withContentType("text/plain")), "content-type=text/plain"},
	{record(batch.FormRaw, "text", withContentType("text/plain")), "content-type=text/plain"},
	{record(batch.FormJSON, "", func(r *batch.Record) { r.Value = nil }), ""},
	{record(batch.FormText, "old", func(r *batch.Record) { r.Timestamp = 1 }), "oncelog-timestamp=1970-01-01T00:00:00.001Z"},
	{
		record(batch.FormText, "recent", func(r *batch.Record) { r.Timestamp = now.Add(-time.Minute).UnixMilli() }),
		"oncelog-timestamp=" + now.Add(-time.Minute).UTC().Format("2006-01-02T15:04:05.000Z"),
	},
	{record(batch.FormText, "all", func(r *batch.Record) {
		r.Key, r.KeyForm, r.Headers = []byte("key"), batch.FormText, []batch.Header{
			{Name: "a", Value: "1"}, {Name: "a", Value: "2"},
		}
	}), "a=1 a=2"},
	{record(batch.FormText, "names that mean something", func(r *batch.Record) {
		r.Headers = []batch.Header{
			{Name: "timestamp", Value: "2026-01-02T03:04:05.678Z"}, {Name: "content-type", Value: "text/csv"},
		}
	}), "content-type= timestamp=2026-01-02T03:04:05.678Z content-type=text/csv"},
	{record(batch.FormText, "\x00text"), "content-type=text/plain"},
	{record(batch.FormText, "binary headers", func(r *batch.Record) {
		r.Headers = []batch.Header{
			{Name: "oncelog-base64-version", Value: "AAAAAAAAAMg="}, {Name: "oncelog-base64-text", Value: "YQ=="},
		}
	}), "version=\x00\x00\x00\x00\x00\x00\x00\xc8 oncelog-base64-text=YQ=="},
	{record(batch.FormText, "bytes as key", func(r *batch.Record) { r.Key = []byte("\xff") }), ""},
	{record(batch.FormText, "empty key", func(r *batch.Record) { r.Key, r.KeyForm = []byte{}, batch.FormText }), ""},
}

// What is written over HTTP comes back as it was, and an ordinary consumer reads the plain values.
func TestNativeConsumerReadsPlainValues(t *testing.T) {
	s := open(t)
	p := store.Partition{Topic: createTopic(t, s, 1)}
	var all []batch.Record
	for _, w := range recordForms {
		all = append(all, w.record)
	}

	a := store.Append{Partition: p, Batch: storetest.Records(all...)}
	if _, err := storetest.Append(t.Context(), s, "", a); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(all, read(t, s, p)); diff != "" {
		t.Errorf("written (-) and read (+):\n%s", diff)
	}

	consumer, err := kgo.NewClient(kgo.SeedBrokers(brokers(t)...), kgo.ConsumeTopics(p.Topic))
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()

	for i := 0; i < len(recordForms); {
		got := consumer.PollFetches(t.Context())
		if err := got.Err(); err != nil {
			t.Fatal(err)
		}

		for _, r := range got.Records() {
			var headers []string
			for _, h := range r.Headers {
				headers = append(headers, h.Key+"="+string(h.Value))
			}
			w := &recordForms[i]
			if string(r.Value) != string(w.record.Value) || string(r.Key) != string(w.record.Key) ||
				strings.Join(headers, " ") != w.headers {
				t.Errorf("record %d is %q, %q with headers %q; want %q, %q, %q",
					i, r.Key, r.Value, headers, w.record.Key, w.record.Value, w.headers)
			}
			if r.Timestamp.Before(now) {
				t.Errorf("record %d has the timestamp %v, want the time of its arrival", i, r.Timestamp)
			}
			i++
		}
	}
}

// The form of a record from an ordinary Kafka producer is inferred from its content, compressed or not.
func TestRecordsOfNativeProducersAreReadable(t *testing.T) {
	s := open(t)
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.ZstdCompression(), kgo.SnappyCompression()} {
		p := store.Partition{Topic: createTopic(t, s, 1)}
		producer, err := kgo.NewClient(kgo.SeedBrokers(brokers(t)...), kgo.DefaultProduceTopic(p.Topic),
			kgo.ProducerBatchCompression(codec))
		if err != nil {
			t.Fatal(err)
		}
		defer producer.Close()

		given := []*kgo.Record{
			{Value: []byte(`{"a":1}`), Timestamp: now},
			{Value: []byte(`{"a"`), Timestamp: now},
			{Value: []byte("42"), Timestamp: now},
			{Value: []byte("\xff"), Timestamp: now},
			{Key: []byte("k"), Timestamp: now},
			{Value: []byte("h"), Headers: []kgo.RecordHeader{{Key: "a", Value: []byte("\xff")}}, Timestamp: now},
			{Key: []byte(avro), Value: []byte(avro), Timestamp: now},
		}

		if err := producer.ProduceSync(t.Context(), given...).FirstErr(); err != nil {
			t.Fatal(err)
		}

		want := []batch.Record{
			record(batch.FormJSON, `{"a":1}`), record(batch.FormText, `{"a"`), record(batch.FormText, "42"),
			record(batch.FormBytes, "\xff"),
			record(batch.FormJSON, "", func(r *batch.Record) { r.Key, r.KeyForm, r.Value = []byte("k"), batch.FormText, nil }),
			record(batch.FormText, "h", func(r *batch.Record) {
				r.Headers = []batch.Header{{Name: "oncelog-base64-a", Value: "/w=="}}
			}),
			record(batch.FormBytes, avro, func(r *batch.Record) { r.Key = []byte(avro) }),
		}

		if diff := cmp.Diff(want, read(t, s, p)); diff != "" {
			t.Errorf("want (-) and read (+):\n%s", diff)
		}
	}
}

// Compaction leaves gaps in a batch. A read from its middle returns none of the parts before its offset.
func TestCompactedBatch(t *testing.T) {
	s := open(t)
	p := store.Partition{Topic: createTopic(t, s, 1)}
	producer, err := kgo.NewClient(kgo.SeedBrokers(brokers(t)...), kgo.DefaultProduceTopic(p.Topic),
		kgo.ProducerLinger(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if _, err := kadm.NewClient(producer).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{
		{Name: "cleanup.policy", Value: new("compact")},
		{Name: "segment.ms", Value: new("100")},
		{Name: "min.cleanable.dirty.ratio", Value: new("0")},
	}, p.Topic); err != nil {
		t.Fatal(err)
	}

	write := func(keys ...string) {
		var records []*kgo.Record
		for _, k := range keys {
			records = append(records, kgo.KeyStringRecord(k, k))
		}
		if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	write("a", "b", "c", "b", "d")
	for deadline := time.Now().Add(time.Minute); readValues(t, s, p)[1] == "b"; time.Sleep(200 * time.Millisecond) {
		write(fmt.Sprint(time.Now().UnixNano())) // a new record closes the segment
		if time.Now().After(deadline) {
			t.Fatal("the topic was not compacted")
		}
	}

	got, err := s.Read(t.Context(), store.Read{Partition: p, Offset: 3, MaxRecords: 1, MaxBytes: 1})
	if err != nil || len(got.Batches) != 1 || got.Batches[0].BaseOffset != 2 || got.End(3) != 5 {
		t.Errorf("Read = %+v, %v; want one batch from offset 2 up to 5", got, err)
	}
}
