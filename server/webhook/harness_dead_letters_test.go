package webhook_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// headers returns headers from names and values in turn.
func headers(texts ...string) (all []batch.Header) {
	for pair := range slices.Chunk(texts, 2) {
		all = append(all, batch.Header{Name: pair[0], Value: pair[1]})
	}
	return all
}

func webhookID(r received) string { return r.Header.Get("Webhook-Id") }

// oneAttemptPush is a push that turns a record into a dead letter after its first failure.
var oneAttemptPush = openapi.PushRequest{DeadLetterTopic: "dead", MaxAttempts: new(1)}

// makeDeadLetters makes the push c turn records into dead letters. Afterwards its target accepts everything.
func (w *webhookEnv) makeDeadLetters(texts ...string) {
	w.t.Helper()
	w.createTopic("dead", 1)
	w.respondWith(func(out http.ResponseWriter, _ *received) { out.WriteHeader(http.StatusInternalServerError) })
	w.append(0, texts...)
	w.putPush(oneAttemptPush)
	w.advance(time.Second)
	w.respondWith(nil)
}

// storeDeadLetters appends records with the value copy and these headers to the topic dead.
func (w *webhookEnv) storeDeadLetters(each ...[]batch.Header) {
	w.t.Helper()
	var b batch.Builder
	for _, h := range each {
		b.Add(&batch.Record{Value: []byte("copy"), Headers: h, Timestamp: batch.NoTimestamp})
	}
	_, err := w.engine.Commit(w.t.Context(), store.Unit{Appends: []store.Append{{
		Partition: store.Partition{Topic: "dead"}, Batch: b.Build(),
	}}})
	w.must(err)
}

// wantOpen expects the offsets of the open dead letters of c, separated by spaces.
func (w *webhookEnv) wantOpen(want string) openapi.DeadLetterList {
	w.t.Helper()
	synctest.Wait()
	list, err := w.DeadLetters(w.t.Context(), "t", "c", 0, 0, 1000)
	w.must(err)
	var offsets []string
	for _, l := range list.Items {
		offsets = append(offsets, fmt.Sprint(l.Offset))
	}
	if got := strings.Join(offsets, " "); got != want || list.Open != len(offsets) || !list.Complete {
		w.t.Fatalf("the open dead letters are %q in %+v, want %q in a complete list", got, list, want)
	}
	return list
}

// wantResend resends a record and expects the result. It returns the attempt, if there was a request.
func (w *webhookEnv) wantResend(offset int64, want string) *openapi.PushAttempt {
	w.t.Helper()
	got, err := w.Resend(w.t.Context(), "t", "c", openapi.ResendRequest{Offset: offset})
	w.must(err)
	if sends := want == "accepted" || want == "failed"; got.Result != want || (got.Attempt != nil) != sends {
		w.t.Fatalf("Resend of offset %d = %+v, want %s", offset, got, want)
	}
	return got.Attempt
}

func (w *webhookEnv) dismiss(offset int64) {
	w.t.Helper()
	_, err := w.Dismiss(w.t.Context(), "t", "c", openapi.DismissRequest{Partition: new(0), Offset: &offset})
	w.must(err)
}

// wantState expects the state of a record for c.
func (w *webhookEnv) wantState(offset int64, want string) openapi.StoryConsumer {
	w.t.Helper()
	synctest.Wait()
	story, err := w.Story(w.t.Context(), &webhook.StoryRequest{
		Partition: store.Partition{Topic: "t"}, Offset: offset, Answers: true,
		MaySee: func(*store.Consumer) bool { return true },
		Read:   func(r store.Read) (store.Records, error) { return w.engine.Read(w.t.Context(), r) },
	})
	w.must(err)
	if story.Consumers[0].State != want {
		w.t.Fatalf("offset %d has the story %+v, want the state %s", offset, story, want)
	}
	return story.Consumers[0]
}

func (w *webhookEnv) trim(topic string, before int64) {
	w.t.Helper()
	_, err := w.engine.Trim(w.t.Context(), store.Partition{Topic: topic}, before)
	w.must(err)
}

func (w *webhookEnv) erase(topic string, offsets ...int64) {
	w.t.Helper()
	e := store.Erasure{Partition: store.Partition{Topic: topic}, Offsets: offsets}
	_, err := w.engine.Erase(w.t.Context(), e)
	w.must(err)
	w.ForgetErased(w.t.Context(), &e)
}

// wantShownBy expects which of the push, the list of dead letters and the story of a record contain a text.
func (w *webhookEnv) wantShownBy(text string, offset int64, state, want string) {
	w.t.Helper()
	story := w.wantState(offset, state)
	list, err := w.DeadLetters(w.t.Context(), "t", "c", 0, 0, 1000)
	w.must(err)

	var showing []string
	for i, response := range []any{w.describePush(), list, story} {
		body, err := json.Marshal(response)
		w.must(err)
		if strings.Contains(string(body), text) {
			showing = append(showing, []string{"push", "list", "story"}[i])
		}
	}

	if got := strings.Join(showing, " "); got != want {
		w.t.Fatalf("%q is shown by %q, want %q", text, got, want)
	}
}

// countRecords returns the number of records in a topic.
func (w *webhookEnv) countRecords(topic string, partitions int) (n int64) {
	w.t.Helper()
	for partition := range partitions {
		b, err := w.engine.Bounds(w.t.Context(), store.Partition{Topic: topic, Number: partition})
		w.must(err)
		n += b.HighWatermark
	}
	return n
}
