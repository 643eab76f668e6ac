package kafka_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest"
)

func TestRetryWithAKeyMayHaveAnotherTrace(t *testing.T) {
	t.Parallel()
	s := open(t)
	topic := createTopic(t, s, 2)

	for appends := 1; appends <= 2; appends++ { // a single append, and a Kafka transaction
		send := func(value string, headers ...batch.Header) ([]store.Ack, error) {
			u := transaction(fmt.Sprint("key", appends), topic, []int{0, 1}[:appends]...)
			u.Appends[appends-1].Batch = storetest.Records(batch.Record{
				Value: []byte(value), ValueForm: batch.FormText, Timestamp: batch.NoTimestamp, Headers: headers,
			})
			return s.Commit(t.Context(), u)
		}
		wantRefusal := func(want store.Difference, value string, headers ...batch.Header) {
			t.Helper()
			_, err := send(value, headers...)
			if refusal, ok := errors.AsType[*store.Error](err); !ok || refusal.Difference != want {
				t.Errorf("%d appends: got %#v, want key-reused with %+v", appends, err, want)
			}
		}

		kind := batch.Header{Name: "kind", Value: "paid"}
		if _, err := send("x", batch.Header{Name: "traceparent", Value: "1"}, kind); err != nil {
			t.Fatal(err)
		}

		for _, headers := range [][]batch.Header{{kind}, {kind, {Name: "Traceparent", Value: "2"}, {Name: "tracestate"}}} {
			if acks, err := send("x", headers...); err != nil || !acks[0].Duplicate {
				t.Errorf("%d appends with %v: got %+v, %v; want a duplicate", appends, headers, acks, err)
			}
		}
		wantRefusal(store.Difference{Value: true}, "y", kind)
		wantRefusal(store.Difference{Headers: true, HeaderName: "kind"}, "x", batch.Header{Name: "kind", Value: "sent"})
		wantRefusal(store.Difference{Headers: true}, "x")
	}
}

func TestTransactionThatAGrowthHasSplitIsNotStoredAgain(t *testing.T) {
	t.Parallel()
	s := open(t)
	topic := createTopic(t, s, 1)
	if _, err := s.Commit(t.Context(), transaction("key", topic, 0)); err != nil {
		t.Fatal(err)
	}
	addPartitions(t, s, topic, 2)

	if acks, err := s.Commit(t.Context(), transaction("key", topic, 0, 1)); store.CodeOf(err) != store.CodeKeyReused {
		t.Errorf("the repeat got %+v, %v; want key-reused", acks, err)
	}
	for attempt := range 2 {
		acks, err := s.Commit(t.Context(), transaction("new", topic, 0, 1))
		if err != nil || acks[0].Duplicate != (attempt > 0) {
			t.Errorf("attempt %d with a new key got %+v, %v; want it stored once", attempt, acks, err)
		}
	}
}
