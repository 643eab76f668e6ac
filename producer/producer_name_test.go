package producer_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/served"
)

// sendLines sends values to partition 1 and returns the first error.
func sendLines(t *testing.T, p *producer.Producer, values []string) error {
	t.Helper()
	one := 1
	var all []producer.Future
	for _, v := range values {
		all = append(all, p.Send(t.Context(), producer.Record{Topic: "t", Partition: &one, Value: []byte(v)}))
	}

	if err := p.Flush(t.Context()); err != nil {
		return err
	}

	for _, f := range all {
		if _, err := f.Wait(t.Context()); err != nil {
			return err
		}
	}
	return nil
}

func newNamed(t *testing.T, url string, options ...producer.Option) *producer.Producer {
	t.Helper()
	return newProducer(t, url, append(options, producer.WithName("importer"))...)
}

// wantStored checks the values in partition 1 of the topic.
func wantStored(t *testing.T, url string, want []string) {
	t.Helper()
	var got []string
	for r, err := range newClient(t, url).Read(t.Context(), "t", 1, producer.Read{}) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, string(r.Value))
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("partition 1 holds %q, want %q", got, want)
	}
}

func TestNamedProducerContinuesAfterItsStoredRecords(t *testing.T) {
	url := served.Topics(t, 2, "t")
	// Small batches, of which more are stored than the server remembers.
	small := producer.WithBatchBytes(200)
	first := newNamed(t, url, small)
	if n := first.Next("t", 1); n != 0 {
		t.Errorf("Next = %d for a new name, want 0", n)
	}
	if err := sendLines(t, first, lines("file", 0, 100)); err != nil {
		t.Fatal(err)
	}

	h := &hookRecorder{}
	second := newNamed(t, url, producer.WithHook(h.hook)) // with larger batches
	n := second.Next("t", 1)
	if n <= 0 || n >= 100 {
		t.Fatalf("Next = %d in the second run, want 1 to 99", n)
	}
	if err := sendLines(t, second, lines("file", n, 150)); err != nil {
		t.Fatal(err)
	}
	wantStored(t, url, lines("file", 0, 150))
	if b := h.done[0]; !b.Duplicate || int64(b.Records) != 100-n || h.done[1].Duplicate {
		t.Errorf("the first batch is %+v, want it to be the only duplicate, with the last %d of 100 records", b, 100-n)
	}
	if got := second.Next("t", 1); got != 150 { // the source may have grown meanwhile
		t.Errorf("Next = %d, want 150", got)
	}

	// The first producer is fenced, and stops.
	if err := sendLines(t, first, []string{"late"}); !errors.Is(err, producer.CodeProducerFenced) {
		t.Errorf("sending with the first producer: got %v, want %v", err, producer.CodeProducerFenced)
	}

	// A producer that does not call Next appends after the stored records.
	if err := sendLines(t, newNamed(t, url), []string{"event"}); err != nil {
		t.Fatal(err)
	}
	wantStored(t, url, append(lines("file", 0, 150), "event"))
}

// A program that names no partition stores no line again when the topic gets more partitions.
func TestNamedProducerAfterPartitionsWereAdded(t *testing.T) {
	url := served.Topics(t, 1, "t")
	for end := int64(10); end <= 30; end += 10 {
		p := newNamed(t, url)
		for _, line := range lines("file", p.Next("t", 0), end) {
			p.Send(t.Context(), producer.Record{Topic: "t", Key: []byte(line), Value: []byte(line)})
		}
		if err := p.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if at, err := p.Client().Partition(t.Context(), "t", 0); err != nil || at.NextOffset != end {
			t.Errorf("partition 0 has %d lines (%v), want %d", at.NextOffset, err, end)
		}

		update := openapi.PutTopicRequest{Partitions: new(int(end))}
		if _, err := p.Client().UpdateTopic(t.Context(), "t", update, nil); err != nil {
			t.Fatal(err)
		}
	}
}

func TestNamedProducerThroughLostResponses(t *testing.T) {
	url := served.Topics(t, 2, "t")
	for end := int64(50); end <= 200; end += 50 {
		network := &responseDropper{}
		network.remaining.Store(5) // the response to the claim, and four responses to batches
		p := newNamed(t, url, producer.WithTransport(network), producer.WithBatchBytes(200),
			producer.WithBackoff(time.Millisecond, time.Millisecond))
		if err := sendLines(t, p, lines("file", p.Next("t", 1), end)); err != nil {
			t.Fatal(err)
		}
	}
	wantStored(t, url, lines("file", 0, 200))
}

func TestAnotherSourceUnderTheSameName(t *testing.T) {
	url := served.Topics(t, 2, "t")
	// The lines must form one batch. Otherwise Next can skip all of the shorter input, and nothing is compared.
	if err := sendLines(t, newNamed(t, url, producer.WithLinger(time.Minute)), lines("file", 0, 10)); err != nil {
		t.Fatal(err)
	}

	for name, end := range map[string]int64{"same length": 10, "longer": 2000, "shorter": 5} {
		p := newNamed(t, url, producer.WithBatchBytes(100))
		err := sendLines(t, p, lines("other", p.Next("t", 1), end))
		if !errors.Is(err, producer.CodeSequenceReused) && !errors.Is(err, producer.CodeSequenceOverlap) {
			t.Errorf("%s: got %v, want sequence-reused or sequence-overlap", name, err)
		}
	}
	wantStored(t, url, lines("file", 0, 10))
}

// Skipping a failed record would shift the sequences of all later records.
func TestNamedProducerStopsAtAFailure(t *testing.T) {
	url := served.Topics(t, 2, "t")
	limit := int64(1000)
	update := openapi.PutTopicRequest{TopicConfig: openapi.TopicConfig{MaxBatchBytes: &limit}}
	if _, err := newClient(t, url).UpdateTopic(t.Context(), "t", update, nil); err != nil {
		t.Fatal(err)
	}

	p := newNamed(t, url, producer.WithLinger(0))
	err := sendLines(t, p, append(lines("file", 0, 3), string(make([]byte, 2000)), "behind"))
	if !errors.Is(err, producer.CodeTooLarge) {
		t.Errorf("got %v, want %v", err, producer.CodeTooLarge)
	}
	if err := sendLines(t, p, []string{"later"}); !errors.Is(err, producer.CodeTooLarge) {
		t.Errorf("sending after the failure: got %v, want %v", err, producer.CodeTooLarge)
	}

	for r, err := range newClient(t, url).Read(t.Context(), "t", 1, producer.Read{}) {
		if v := string(r.Value); err != nil || v == "behind" || v == "later" {
			t.Errorf("read %q, %v, want only records from before the failure", v, err)
		}
	}
}

// A record that is not even sent would shift the later sequences as well.
func TestNamedProducerStopsAtARecordThatItDoesNotTake(t *testing.T) {
	url := served.Topics(t, 2, "t")
	p := newNamed(t, url)
	p.Next("t", 1)
	before := p.Send(t.Context(), producer.Record{Topic: "t", Partition: new(1), Value: []byte("before")})
	p.Send(t.Context(), producer.Record{Topic: "t", Partition: new(1), Value: []byte("{"), ValueFormat: producer.FormatJSON})
	if err := sendLines(t, p, []string{"behind"}); !errors.Is(err, producer.CodeInvalidArgument) {
		t.Errorf("sending after the failure: got %v, want %v", err, producer.CodeInvalidArgument)
	}
	if _, err := before.Wait(t.Context()); err != nil {
		t.Error(err)
	}
	wantStored(t, url, []string{"before"})
}

func TestNamesThatCannotBeClaimed(t *testing.T) {
	t.Parallel()
	url := served.Topics(t, 2, "t")
	if _, err := producer.New(url, producer.WithName("12")); !errors.Is(err, producer.CodeInvalidArgument) {
		t.Errorf("got %v, want %v", err, producer.CodeInvalidArgument)
	}

	const maxBlock = time.Second // ends in the backoff after the fourth attempt
	_, err := producer.New("http://127.0.0.1:1", producer.WithName("a"), producer.WithMaxBlock(maxBlock))
	if !errors.Is(err, producer.CodeUnreachable) {
		t.Errorf("got %v, want %v", err, producer.CodeUnreachable)
	}
	if _, err := producer.New(url, producer.WithName("a"), producer.WithDelivery(producer.AtLeastOnce)); err == nil {
		t.Error("New accepted a name with AtLeastOnce, want an error")
	}
}
