package webhook_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// forgetIDs waits until the source has forgotten its event ids, as it has after a restore.
func (w *world) forgetIDs() {
	w.Close() // its timers would tick all that time
	w.after(32 * 24 * time.Hour)
	w.Service = webhook.Start(w.engine, w.options)
}

func (w *world) post(body string, headers ...string) {
	w.t.Helper()
	_, err := w.deliver("stripe", "", body, headers...)
	w.must(err)
}

// sameIDs expects which of the requests to the target have the same webhook-id: those with the same letter in want.
func (w *world) sameIDs(want string) {
	w.t.Helper()
	w.after(time.Minute)
	var ids []string
	got := ""
	for _, r := range w.requests() {
		id := r.Header.Get("Webhook-Id")
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
		got += string(rune('a' + slices.Index(ids, id)))
	}
	if got != want {
		w.t.Fatalf("the ids are like %s, want %s", got, want)
	}
}

func TestRedeliveredEventKeepsItsWebhookID(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.source(openapi.SourceSettings{Preset: "stripe", KeyFrom: "body:/customer"})
		w.post(`{"id":"evt_1","customer":"anna"}`)
		w.post(`{"id":"evt_2","customer":"anna"}`)
		w.forgetIDs()
		w.source(openapi.SourceSettings{Preset: "stripe", IdempotencyKeyFrom: "each:/id"})
		w.post(`[{"id":"evt_3"},{"id":"evt_1","attempt":2}]`)
		w.push(openapi.PushRequest{})
		w.sameIDs("abca")
		_, err := w.Resend(w.t.Context(), "t", "c", openapi.ResendRequest{Offset: 3})
		w.must(err)
		w.must(w.tryPush("other", openapi.PushRequest{}))
		w.sameIDs("abcaadefd")
		if got, want := w.requests()[0].Header.Get("Webhook-Id"), "msg_caa10fcf7899591320ec12cb58a9078c"; got != want { // receivers have stored it
			w.t.Errorf("%s, want %s", got, want)
		}
	})
}

func TestEventsWithoutAnIDOfTheirOwnAreNotMarked(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		for i, from := range []string{"digest", "each:digest", "body:/id", "each:/id"} {
			w.source(openapi.SourceSettings{
				Preset: "stripe", IdempotencyKeyFrom: from, MissingKey: "store", KeepHeaders: []string{"oncelog-*"},
			})
			w.post(fmt.Sprintf(`{"n":%d}`, i), "Oncelog-Event", "47mKTa.forged")
			if got := w.records("t")[i].Headers; len(got) > 0 {
				w.t.Errorf("%s: %v", from, got)
			}
		}
	})
}

func TestEventHeaderIsNeverLeftOut(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		var many []string
		for n := range 2 * store.MaxHeaders {
			many = append(many, fmt.Sprint("X-", n), "1")
		}
		for i, from := range []string{"body:/id", "each:/id"} {
			w.source(openapi.SourceSettings{Preset: "stripe", IdempotencyKeyFrom: from, KeepHeaders: []string{"x-*"}})
			w.post(fmt.Sprintf(`{"id":%d}`, i), many...)
			if got := w.records("t")[i].Headers; len(got) != store.MaxHeaders || got[len(got)-1].Name != "oncelog-event" {
				w.t.Errorf("%s: %v", from, got)
			}
		}
	})
}

// TestEventHeaderCountsOnlyInItsTopic: neither a dead letter nor a record from another topic passes for the event.
func TestEventHeaderCountsOnlyInItsTopic(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.source(openapi.SourceSettings{Preset: "stripe"})
		w.post(`{"id":"evt_1"}`)
		event := w.records("t")[0]
		letter, foreign := event, event
		letter.Headers = append(slices.Clone(event.Headers), batch.Header{Name: "oncelog-origin", Value: "t/0/0"})
		foreign.Headers = []batch.Header{{Name: "oncelog-event", Value: "others" + event.Headers[0].Value[len("others"):]}}
		w.appendRecords(0, letter, letter, foreign, foreign, event)
		w.push(openapi.PushRequest{})
		w.sameIDs("abcdea")
	})
}

func TestEachRecordOfAnEventGetsItsDeadLetter(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 1)
		w.source(openapi.SourceSettings{Preset: "stripe"})
		w.post(`{"id":"evt_1"}`)
		w.forgetIDs()
		w.post(`{"id":"evt_1"}`)
		w.refuses(`{"id":"evt_1"}`, 500)
		w.push(openapi.PushRequest{DeadLetterTopic: "dead", MaxAttempts: new(1)})
		w.sameIDs("aa")
		if letters, next := len(w.records("dead")), w.position(0).NextOffset; letters != 2 || next != 2 {
			w.t.Errorf("%d letters, and the position is %d", letters, next)
		}
	})
}
