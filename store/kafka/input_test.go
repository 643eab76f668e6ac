package kafka_test

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/storetest"
)

func TestIdempotencyKeysOfAnyText(t *testing.T) {
	t.Parallel()
	s := open(t)
	p := store.Partition{Topic: createTopic(t, s, 1)}
	keys := []string{"order 17", "müller-1", "2026-12-25 10:00", "a\x00b", "a\x00c", `"`, "\xfe", "\xff"}

	for _, retry := range []bool{false, true} {
		for i, key := range keys {
			ack, err := appendWithKey(t, s, p, key, "x")
			if err != nil || ack.BaseOffset != int64(i) || ack.Duplicate != retry {
				t.Errorf("key %q got %+v, %v; want offset %d and Duplicate = %t", key, ack, err, i, retry)
			}
		}
	}
}

// A sender of webhooks may change the body when it repeats an event.
func TestEventIDsIgnoreThePayload(t *testing.T) {
	t.Parallel()
	s := open(t)
	p := store.Partition{Topic: createTopic(t, s, 1)}

	for i, body := range []string{"first", "resent"} {
		acks, err := s.Commit(t.Context(), store.Unit{
			Principal: "hook:" + p.Topic, Key: &store.Key{Text: "evt_1", AnyPayload: true},
			Appends: []store.Append{{Partition: p, Batch: storetest.Texts(body)}},
		})
		if err != nil || acks[0].BaseOffset != 0 || acks[0].Duplicate != (i > 0) {
			t.Fatalf("body %q got %+v, %v; want offset 0 and Duplicate = %t", body, acks, err, i > 0)
		}
	}

	if ack, err := appendWithKey(t, s, p, "evt_1", "first"); err != nil || ack.Duplicate {
		t.Errorf("the same key of another principal got %+v, %v; want it stored", ack, err)
	}
}

func TestLargestRecord(t *testing.T) {
	t.Parallel()
	s := open(t)
	p := store.Partition{Topic: createTopic(t, s, 1)}
	if _, err := s.UpdateTopic(t.Context(), p.Topic, func(topic store.Topic) (store.Topic, error) {
		topic.Config.MaxBatchBytes = store.MaxPayloadBytes
		return topic, nil
	}); err != nil {
		t.Fatal(err)
	}

	const framing = 100
	value := strings.Repeat("x", store.MaxPayloadBytes-framing)
	for i := range 2 {
		if ack, err := appendWithKey(t, s, p, "key", value); err != nil || ack.Duplicate != (i > 0) {
			t.Fatalf("attempt %d got %+v, %v; want Duplicate = %t", i, ack, err, i > 0)
		}
	}

	if got := readValues(t, s, p); len(got) != 1 || got[0] != value {
		t.Errorf("read %d records, want exactly one, with the appended value", len(got))
	}
}

// The controller accepts a change before the brokers know of it, and any broker may serve the next request. A
// broker that is still opening a new topic's partitions lags the most.
func TestUpdatedSettingsApplyAtOnce(t *testing.T) {
	t.Parallel()
	s := open(t)
	const raised = 2 << 20

	for i := range 10 {
		got, err := s.UpdateTopic(t.Context(), createTopic(t, s, 4), func(topic store.Topic) (store.Topic, error) {
			topic.Config.MaxBatchBytes = raised
			return topic, nil
		})
		if err != nil || got.Config.MaxBatchBytes != raised {
			t.Fatalf("topic %d: UpdateTopic returned the limit %d and %v, want %d", i, got.Config.MaxBatchBytes, err, raised)
		}
	}
}
