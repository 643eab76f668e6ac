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
	p := store.Partition{Topic: create(t, s, 1)}
	for round := range 2 {
		for i, key := range []string{"order 17", "müller-1", "2026-12-25 10:00", "a\x00b", "a\x00c", `"`, "\xfe", "\xff"} {
			if ack, err := withKey(t, s, p, key, "x"); err != nil || ack.BaseOffset != int64(i) || ack.Duplicate != (round > 0) {
				t.Errorf("%q, round %d: %+v, %v", key, round, ack, err)
			}
		}
	}
}

// A sender of webhooks may change the body when it repeats an event.
func TestEventIDsIgnoreThePayload(t *testing.T) {
	t.Parallel()
	s := open(t)
	p := store.Partition{Topic: create(t, s, 1)}
	for i, body := range []string{"first", "resent"} {
		acks, err := s.Commit(t.Context(), store.Unit{
			Principal: "hook:" + p.Topic, Key: &store.Key{Text: "evt_1", AnyPayload: true},
			Appends: []store.Append{{Partition: p, Batch: storetest.Texts(body)}},
		})
		if err != nil || acks[0].BaseOffset != 0 || acks[0].Duplicate != (i > 0) {
			t.Fatalf("%s: %+v, %v", body, acks, err)
		}
	}

	if ack, err := withKey(t, s, p, "evt_1", "first"); err != nil || ack.Duplicate {
		t.Errorf("the same idempotency key of another principal: %+v, %v", ack, err)
	}
}

func TestLargestRecord(t *testing.T) {
	t.Parallel()
	s := open(t)
	p := store.Partition{Topic: create(t, s, 1)}
	if _, err := s.UpdateTopic(t.Context(), p.Topic, func(of store.Topic) (store.Topic, error) {
		of.Config.MaxBatchBytes = store.MaxPayloadBytes
		return of, nil
	}); err != nil {
		t.Fatal(err)
	}

	const framing = 100
	value := strings.Repeat("x", store.MaxPayloadBytes-framing)
	for i := range 2 {
		if ack, err := withKey(t, s, p, "key", value); err != nil || ack.Duplicate != (i > 0) {
			t.Fatalf("try %d: %+v, %v", i, ack, err)
		}
	}

	if got := values(t, s, p); len(got) != 1 || got[0] != value {
		t.Errorf("%d records came back, or another value", len(got))
	}
}

// The controller accepts a change before the brokers know of it, and any broker may serve the next request. A
// broker that is still opening a new topic's partitions lags the most.
func TestUpdatedSettingsApplyAtOnce(t *testing.T) {
	t.Parallel()
	s := open(t)
	const raised = 2 << 20
	for i := range 10 {
		got, err := s.UpdateTopic(t.Context(), create(t, s, 4), func(of store.Topic) (store.Topic, error) {
			of.Config.MaxBatchBytes = raised
			return of, nil
		})
		if err != nil || got.Config.MaxBatchBytes != raised {
			t.Fatalf("topic %d has the limit %d after the update: %v", i, got.Config.MaxBatchBytes, err)
		}
	}
}
