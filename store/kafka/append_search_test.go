package kafka_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/kafka"
	"github.com/oncelog/oncelog/store/storetest"
)

// forEachKindOfProducer runs a test with a new producer and topic, once with a name and once without.
func forEachKindOfProducer(t *testing.T, test func(*testing.T, *numberingProducer)) {
	t.Helper()
	for _, kind := range []string{"unnamed", "named"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := open(t)
			p := newNumberingProducer(t, s)
			if kind == "named" {
				p.partition.Topic = createTopic(t, s, 1)
				p.id = claimName(t, s, p.partition.Topic).ID
				p.mustSend(s, 0)
				p.mustSend(s, 1)
			}
			test(t, p)
		})
	}
}

func claimName(t *testing.T, s *kafka.Store, name string) store.NamedProducer {
	t.Helper()
	n, _, err := s.ClaimName(t.Context(), name, "")
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// wantOutcome sends a batch, and expects a refusal with this code, or a duplicate if it is "".
func (p *numberingProducer) wantOutcome(want store.Code, seq int64, values ...string) {
	p.t.Helper()
	ack, err := appendSequenced(p.t.Context(), p.engine, p.partition, p.id, seq, values...)
	if store.CodeOf(err) != want || err == nil && !ack.Duplicate {
		p.t.Errorf("%q at sequence %d got %+v, %v; want the code %q", values, seq, ack, err, want)
	}
}

func TestOldSequenceNumbersAreComparedWithTheLog(t *testing.T) {
	t.Parallel()
	forEachKindOfProducer(t, func(t *testing.T, p *numberingProducer) {
		t.Helper()
		for seq := range int64(10) {
			appendBatches(t, p.engine, p.partition, "of another sender")
			p.mustSend(p.engine, seq+2)
		}
		stored := readValues(t, p.engine, p.partition)

		p.wantOutcome("", 0, "0")
		p.wantOutcome("", 4, "4")
		p.wantOutcome("", 1, "1", "2", "3")
		p.wantOutcome("", 6, "6", "7", "8")
		p.wantOutcome(store.CodeSequenceReused, 0, "new")
		p.wantOutcome(store.CodeSequenceReused, 4, "3")
		p.wantOutcome(store.CodeSequenceReused, 1, "1", "2", "new")
		p.wantStored(stored...)
	})
}

func TestReusedSequenceWithAnotherCountIsRefused(t *testing.T) {
	t.Parallel()
	p := newNumberingProducer(t, open(t))
	p.wantOutcome(store.CodeSequenceReused, 0, "0", "new")
	p.wantOutcome("", 0, "0", "1")
}

func TestOldSequenceWhoseRecordsAreDeletedIsRefused(t *testing.T) {
	t.Parallel()
	forEachKindOfProducer(t, func(t *testing.T, p *numberingProducer) {
		t.Helper()
		for seq := range int64(6) {
			p.mustSend(p.engine, seq+2)
		}
		if _, err := p.engine.Trim(t.Context(), p.partition, 1); err != nil {
			t.Fatal(err)
		}

		p.wantOutcome("", 1, "1")

		g := newHTTPGateway(t, p.engine)
		request := "POST /topics/" + p.partition.Topic + "/partitions/0/batches"
		body := fmt.Sprintf(`{"pid":%d,"epoch":0,"baseSeq":0,"records":[{"value":0},{"value":1}]}`, p.id)
		for _, text := range []string{"sequence-overlap", `"outcome":"unknown"`, "do not send its records again"} {
			g.want(request, body, 409, text)
		}
	})
}

func TestSearchForAnOldBatchIsBounded(t *testing.T) {
	t.Parallel()
	s, requests := openCounted(t)
	p := newNumberingProducer(t, s)
	large := incompressibleText(900 << 10)
	for range 60 {
		appendBatches(t, s, p.partition, large)
	}
	for seq := range int64(6) {
		p.mustSend(s, seq+2)
	}

	p.wantOutcome("", 2, "2")
	requests.received.Store(0)
	p.wantOutcome(store.CodeSequenceOverlap, 0, "0")
	if got, limit := requests.received.Load(), int64(40<<20); got > limit {
		t.Errorf("the search fetched %d bytes, want at most %d", got, limit)
	}
}

// The search skips the producer's own later batches, which are more than it may fetch.
func TestOldBatchOfALoneProducerIsFoundInALargeLog(t *testing.T) {
	t.Parallel()
	s := open(t)
	p := newNumberingProducer(t, s)
	large := incompressibleText(900 << 10)
	for seq := range int64(60) {
		if _, err := appendSequenced(t.Context(), s, p.partition, p.id, seq+2, large); err != nil {
			t.Fatal(err)
		}
	}
	p.wantOutcome("", 0, "0")
}

func TestReusedKeyIsRefusedIfOnlyAHeaderOrTheTimestampDiffers(t *testing.T) {
	t.Parallel()
	s := open(t)
	p := store.Partition{Topic: createTopic(t, s, 1)}
	record := func(timestamp int64, headers ...batch.Header) batch.Record {
		return batch.Record{Value: []byte("x"), ValueForm: batch.FormText, Timestamp: timestamp, Headers: headers}
	}
	withHeader := func(name, value string) batch.Record {
		return record(batch.NoTimestamp, batch.Header{Name: name, Value: value})
	}

	for key, records := range map[string][2]batch.Record{
		"no timestamp":      {record(1000), record(batch.NoTimestamp)},
		"content-type":      {withHeader("content-type", "a/b"), withHeader("content-type", "a/c")},
		"no content-type":   {withHeader("content-type", "a/b"), record(batch.NoTimestamp)},
		"oncelog-timestamp": {withHeader("oncelog-timestamp", "early"), withHeader("oncelog-timestamp", "late")},
	} {
		send := func(r batch.Record) error {
			appends := []store.Append{{Partition: p, Batch: storetest.Records(r)}}
			_, err := s.Commit(t.Context(), store.Unit{Key: &store.Key{Text: key}, Appends: appends})
			return err
		}

		first, retry, other := send(records[0]), send(records[0]), send(records[1])
		if first != nil || retry != nil || store.CodeOf(other) != store.CodeKeyReused {
			t.Errorf("%s: got %v, %v and %v; want two successes and key-reused", key, first, retry, other)
		}
		if refusal, ok := errors.AsType[*store.Error](other); ok && key == "no timestamp" && refusal.Difference != (store.Difference{Timestamp: true}) {
			t.Errorf("%s: got %v, want it to say that only the timestamps differ", key, other)
		}
	}
}
