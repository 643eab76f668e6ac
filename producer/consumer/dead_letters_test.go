package consumer_test

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

func header(r *producer.Stored, name string) string {
	for _, h := range r.Headers {
		if h.Name == name {
			return h.Value
		}
	}
	return ""
}

func TestLetterIsACopy(t *testing.T) {
	for _, concurrency := range []int{1, 4} {
		withVirtual(t, 1, func(t *testing.T, v *virtual) {
			_, err := v.Append(t.Context(), "in", 0, openapi.AppendRequest{Records: []openapi.AppendRecord{
				{
					Key: new("k"), ValueText: new("text"),
					Headers: []openapi.Header{{Name: "trace", Value: "1"}, {Name: "oncelog-error", Value: "old"}},
				},
				{KeyBase64: new("/w=="), ValueBase64: new("/wA=")},
				{Value: []byte(`{"a":1}`)},
				{ValueText: new(`{ "a": 1 }`), ContentType: new("application/json")},
				{ValueText: new("a,b"), ContentType: new("text/csv")},
				{Key: new("gone"), Value: []byte("null")},
			}})

			v.must(err)
			v.close()
			c := consumer.Consumer{Topic: "in", Name: "c", Concurrency: concurrency, DeadLetterTopic: "out", MaxAttempts: 2}
			v.must(c.Run(t.Context(), v.Client, func(_ context.Context, records []producer.Stored) error {
				clear(records[0].Value)
				return errors.New("sorry")
			}))

			letters := map[string]producer.Stored{}
			for _, l := range v.records("out") {
				letters[strings.TrimPrefix(header(&l, "oncelog-origin"), "in/0/")] = l
			}

			for i, r := range v.records("in") {
				l := letters[string(rune('0'+i))]
				if !bytes.Equal(l.Key, r.Key) || !bytes.Equal(l.Value, r.Value) || (l.Value == nil) != (r.Value == nil) ||
					l.ValueFormat != r.ValueFormat || l.ContentType != r.ContentType || header(&l, "trace") != header(&r, "trace") ||
					header(&l, "oncelog-error") != "sorry" || header(&l, "oncelog-consumer") != "c" {
					t.Errorf("the letter of %+v is %+v", r.Record, l.Record)
				}
			}
		})
	}
}

func TestLettersShareATransaction(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtual) {
		v.send(0, keys(400, 400)...)
		v.close()
		v.moveAway((*distance).bucket)

		var transactions atomic.Int64
		serve := v.serve
		v.serve = func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/transactions" {
				transactions.Add(1)
			}
			return serve(r)
		}

		v.must(<-v.start(consumer.Consumer{Concurrency: 16, DeadLetterTopic: "out", MaxAttempts: 1}, func(_ context.Context, r producer.Stored) error {
			if time.Sleep(time.Millisecond); r.Offset%4 == 0 {
				return errors.New("sorry")
			}
			return nil
		}).ended)

		if letters := len(v.records("out")); letters != 100 || transactions.Load() > 5 {
			t.Errorf("%d letters in %d transactions", letters, transactions.Load())
		}
	})
}

func TestRetriesWithoutALetterTopicGoOnForEver(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtual) {
		v.send(0, "a", "b")
		var attempts []time.Time
		w := v.start(consumer.Consumer{MaxAttempts: 2}, func(context.Context, producer.Stored) error {
			attempts = append(attempts, time.Now())
			return errors.New("sorry")
		})

		time.Sleep(5 * time.Minute)
		if err := w.stop(); !errors.Is(err, context.Canceled) || slices.Contains(v.called(0), 1) || len(attempts) < 9 {
			t.Fatalf("%v after calls with %v", err, v.called(0))
		}

		for i, want := range []float64{1, 2, 4, 8, 16, 32, 60, 60} {
			if delay := attempts[i+1].Sub(attempts[i]).Seconds(); delay < 0.8*want || delay > 1.2*want {
				t.Errorf("delay %d is %.1f s", i+1, delay)
			}
		}
	})
}

func TestLetterTopicIsChecked(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtual) {
		for topic, want := range map[string]string{"in": "must differ", "nowhere": "unknown-topic"} {
			if err := <-v.start(consumer.Consumer{DeadLetterTopic: topic}, taking(0)).ended; err == nil ||
				!strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %q", err, want)
			}
		}
	})
}
