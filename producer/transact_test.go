package producer_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/served"
)

// storedRecords returns a partition's records in the form "key:value/header=value", separated by spaces.
func storedRecords(t *testing.T, url string, partition int) string {
	t.Helper()
	var out []string
	for r, err := range newClient(t, url).Read(t.Context(), "t", partition, producer.Read{}) {
		if err != nil {
			t.Fatal(err)
		}
		v := string(r.Key) + ":" + string(r.Value)
		if r.Value == nil {
			v += "nil"
		}
		for _, h := range r.Headers {
			v += "/" + h.Name + "=" + h.Value
		}
		out = append(out, v)
	}

	return strings.Join(out, " ")
}

func TestTransact(t *testing.T) {
	url := served.Topics(t, 2, "t")
	network := &responseDropper{}
	p := newProducer(t, url, producer.WithTransport(network), producer.WithBackoff(time.Millisecond, time.Millisecond))
	zero, one := 0, 1
	network.remaining.Store(2)

	err := p.Transact(t.Context(), func(tx *producer.Tx) error {
		return errors.Join(
			tx.Send(producer.Record{Topic: "t", Partition: &one, Key: []byte("k"), Value: []byte{0xff}}),
			tx.Send(producer.Record{Topic: "t", Partition: &zero, Value: []byte(`{"a":1}`), ValueFormat: producer.FormatJSON}),
			tx.Send(producer.Record{
				Topic: "t", Partition: &one, Key: []byte{0xfe}, Headers: []producer.Header{{Name: "h", Value: "v"}},
			}),
			tx.Send(producer.Record{Topic: "t", Partition: &one, Value: []byte("text"), Timestamp: time.UnixMilli(17)}),
		)
	})
	if err != nil {
		t.Fatal(err)
	}

	if got, want := storedRecords(t, url, 0), `:{"a":1}`; got != want {
		t.Errorf("partition 0 has %q, want %q", got, want)
	}
	if got, want := storedRecords(t, url, 1), "k:\xff \xfe:nil/h=v :text"; got != want {
		t.Errorf("partition 1 has %q, want %q", got, want)
	}
}

func TestTransactAllOrNothing(t *testing.T) {
	url := served.Topics(t, 2, "t")
	p := newProducer(t, url)
	zero, far := 0, 7

	sorry := errors.New("sorry")
	err := p.Transact(t.Context(), func(tx *producer.Tx) error {
		return errors.Join(tx.Send(producer.Record{Topic: "t", Value: []byte("a")}), sorry)
	})
	if !errors.Is(err, sorry) {
		t.Errorf("got %v, want %v", err, sorry)
	}

	err = p.Transact(t.Context(), func(tx *producer.Tx) error {
		return errors.Join(
			tx.Send(producer.Record{Topic: "t", Partition: &zero, Value: []byte("a")}),
			tx.Send(producer.Record{Topic: "t", Partition: &far, Value: []byte("a")}),
		)
	})
	if !errors.Is(err, producer.CodeUnknownPartition) || producer.OutcomeOf(err) != openapi.NotApplied {
		t.Errorf("Transact = %v, want unknown-partition with the outcome not-applied", err)
	}

	err = p.Transact(t.Context(), func(tx *producer.Tx) error {
		return tx.Send(producer.Record{Topic: "nowhere", Value: []byte("a")})
	})
	if !errors.Is(err, producer.CodeUnknownTopic) {
		t.Errorf("got %v, want %v", err, producer.CodeUnknownTopic)
	}
	if err := p.Transact(t.Context(), func(*producer.Tx) error { return nil }); err != nil {
		t.Errorf("empty Transact = %v, want nil", err)
	}
	if got := storedRecords(t, url, 0) + storedRecords(t, url, 1); got != "" {
		t.Errorf("the topic holds %q, want nothing", got)
	}
}

// A transaction that gets no response may be stored, so its outcome is unknown.
func TestTransactWithoutAResponse(t *testing.T) {
	t.Parallel()
	url := served.Topics(t, 2, "t")
	network := &responseDropper{}
	network.remaining.Store(1 << 30)
	p := newProducer(t, url, producer.WithTransport(network))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()

	zero := 0
	err := p.Transact(ctx, func(tx *producer.Tx) error {
		return tx.Send(producer.Record{Topic: "t", Partition: &zero, Value: []byte("a")})
	})
	if err == nil || producer.OutcomeOf(err) != openapi.Unknown {
		t.Errorf("Transact = %v, want an error with the outcome unknown", err)
	}
	if err := p.Close(t.Context()); err != nil {
		t.Fatal(err)
	}

	if err := p.Transact(t.Context(), func(tx *producer.Tx) error {
		return tx.Send(producer.Record{Topic: "t", Partition: &zero, Value: []byte("b")})
	}); !errors.Is(err, producer.CodeClosed) {
		t.Error(err)
	}
}

// If a response was lost, a later refusal does not say what became of the first request.
func TestTransactRefusedAfterALostResponse(t *testing.T) {
	url := served.Topics(t, 1, "t")
	other, lost := newClient(t, url), false
	p := newProducer(t, url, producer.WithTransport(roundTrip(func(r *http.Request) (*http.Response, error) {
		res, err := http.DefaultTransport.RoundTrip(r)
		if err != nil || r.Method != http.MethodPost || lost {
			return res, err
		}
		lost = true
		lowerLimit := openapi.PutTopicRequest{TopicConfig: openapi.TopicConfig{MaxBatchBytes: new(int64(1024))}}
		_, err = other.UpdateTopic(r.Context(), "t", lowerLimit, nil)
		return nil, errors.Join(errReset, err, res.Body.Close())
	})))

	zero, text := 0, strings.Repeat("a", 2000)
	err := p.Transact(t.Context(), func(tx *producer.Tx) error {
		return tx.Send(producer.Record{Topic: "t", Partition: &zero, Value: []byte(text)})
	})
	if !errors.Is(err, producer.CodeTooLarge) || producer.OutcomeOf(err) != openapi.Unknown {
		t.Errorf("Transact = %v, want too-large with the outcome unknown", err)
	}
	if got := storedRecords(t, url, 0); got != ":"+text {
		t.Errorf("the partition holds %d bytes, want the transaction's record once", len(got))
	}
}

// A caller may reuse its buffer between calls to Tx.Send, as a bufio.Scanner does.
func TestTxSendCopiesTheValue(t *testing.T) {
	url := served.Topics(t, 1, "t")
	err := newProducer(t, url).Transact(t.Context(), func(tx *producer.Tx) error {
		buffer := []byte("1")
		for _, format := range []producer.Format{producer.FormatJSON, producer.FormatText, producer.FormatBytes} {
			if err := tx.Send(producer.Record{Topic: "t", Value: buffer, ValueFormat: format}); err != nil {
				return err
			}
			buffer[0]++
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	if got, want := storedRecords(t, url, 0), ":1 :2 :3"; got != want {
		t.Errorf("stored %q, want %q", got, want)
	}
}

func TestTxSendKeepsTheContentType(t *testing.T) {
	p := newProducer(t, served.Topics(t, 1, "t"))
	err := p.Transact(t.Context(), func(tx *producer.Tx) error {
		return errors.Join(
			tx.Send(producer.Record{Topic: "t", Value: []byte("a,b"), ContentType: "text/csv"}),
			tx.Send(producer.Record{Topic: "t", Value: []byte("none")}),
			tx.Send(producer.Record{Topic: "t", Value: []byte("malformed"), ContentType: "not a type"}),
		)
	})
	if err != nil {
		t.Fatal(err)
	}

	var stored []string
	for r, err := range p.Client().Read(t.Context(), "t", 0, producer.Read{}) {
		if err != nil {
			t.Fatal(err)
		}
		stored = append(stored, string(r.Value)+"="+r.ContentType)
	}

	if got, want := strings.Join(stored, " "), "a,b=text/csv none= malformed="; got != want {
		t.Errorf("stored %q, want %q", got, want)
	}
}

func TestOutcomeOfATransactionAfterARetryableRefusal(t *testing.T) {
	for last, want := range map[producer.Code]openapi.Outcome{
		producer.CodeNotReady:        openapi.Unknown,
		producer.CodeForbidden:       openapi.Unknown,
		producer.CodeInvalidArgument: openapi.NotApplied,
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.setFaults(func(r request) fault {
				if r.Try == 1 {
					return fault{code: producer.CodeNotReady}
				}
				return fault{code: last, retryAfter: "60"}
			})
			p := w.producer(shortTimeouts()...)
			err := p.Transact(t.Context(), func(tx *producer.Tx) error { return tx.Send(rec("r0")) })
			closeProducer(t, p)
			if !errors.Is(err, last) || producer.OutcomeOf(err) != want {
				t.Errorf("got %v, want %s with the outcome %s", err, last, want)
			}
		})
	}
}

func TestEveryWriteKeepsTheBytesOfJSON(t *testing.T) {
	values := []string{
		`{"a":1}`, `{"b": 1, "a": 2}`, `"Ren\u00e9"`, `"a\/b"`, `"two words\n"`, "\"<é&\u2028>\"",
		`[1.0,1E3,-0,12345678901234567890]`, " 1", "{\r\n\t\"a\": 1\r\n}\n", "{\n\t\"a\": 1\n}", `["",""] `,
	}

	forEachWrite(t, allWrites, func(t *testing.T, w *world, write writeFunc) {
		p := w.producer()
		defer closeProducer(t, p)
		writeJSON := func(r producer.Record) {
			r.ValueFormat = producer.FormatJSON
			noError(t, write(t.Context(), p, r))
		}

		for _, value := range values {
			writeJSON(rec(value))
		}
		w.wantLog(0, values...)
		for r, err := range p.Client().Read(t.Context(), "t", 0, producer.Read{}) {
			noError(t, err)
			if r.ValueFormat != producer.FormatJSON || r.ContentType != "" {
				t.Errorf("%q has the format %d and the type %q, want JSON without a type", r.Value, r.ValueFormat, r.ContentType)
			}
		}

		writeJSON(recTo(1, " null\n"))
		w.wantLog(1, "") // a tombstone
	})
}

// A proxy's limit on the request must not refuse a transaction because of how its JSON values are formatted.
func TestTransactDoesNotInflateJSON(t *testing.T) {
	var requestBytes atomic.Int64
	measure := roundTrip(func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == "/transactions" {
			requestBytes.Store(r.ContentLength)
		}
		return http.DefaultTransport.RoundTrip(r)
	})
	p := newProducer(t, served.Topics(t, 1, "t"), producer.WithTransport(measure))

	const envelopeBytes = 200
	list := "[" + strings.Repeat(`"a",`, 10_000) + ` "\u003c"]`
	for value, maxBytes := range map[string]int{list: len(list), list + "\n": len(list) * 4 / 3} {
		r := producer.Record{Topic: "t", Value: []byte(value), ValueFormat: producer.FormatJSON}
		noError(t, p.Transact(t.Context(), func(tx *producer.Tx) error { return tx.Send(r) }))

		if got, want := int(requestBytes.Load()), maxBytes+envelopeBytes; got < len(value) || got > want {
			t.Errorf("the request has %d bytes, want %d to %d", got, len(value), want)
		}
	}
}

func TestTransactRefusesInvalidJSON(t *testing.T) {
	p := newProducer(t, served.Topics(t, 1, "t"))
	r := producer.Record{Topic: "t", Value: []byte(`1},{"value":2`), ValueFormat: producer.FormatJSON}

	err := p.Transact(t.Context(), func(tx *producer.Tx) error { return tx.Send(r) })
	if !errors.Is(err, producer.CodeInvalidArgument) {
		t.Errorf("got %v, want %v", err, producer.CodeInvalidArgument)
	}
}

func TestKeyedWritesAreIndependentOfTheBuffer(t *testing.T) {
	forEachWrite(t, writesWithAKey, func(t *testing.T, w *world, write writeFunc) {
		hook := func(event any) { t.Errorf("got the event %+v, want none", event) }
		p := w.producer(producer.WithDelivery(producer.AtMostOnce), producer.WithHook(hook))
		w.setFaults(func(r request) fault { return fault{loseResponse: r.Try == 1, responseDelay: time.Second} })

		result := make(chan error, 1)
		go func() { result <- write(t.Context(), p, rec("a")) }()
		synctest.Wait()

		began := time.Now()
		noError(t, p.Flush(t.Context()))
		closeProducer(t, p)
		if took := time.Since(began); took != 0 {
			t.Errorf("Flush and Close took %v, want them not to wait", took)
		}

		noError(t, <-result)
		w.wantLog(0, "a")
	})
}
