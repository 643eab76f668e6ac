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

func idOf(r received) string { return r.Header.Get("Webhook-Id") }

// oneAttempt is a push that gives a record up after its first failure.
var oneAttempt = openapi.PushRequest{DeadLetterTopic: "dead", MaxAttempts: new(1)}

// giveUp makes the push c turn records into dead letters. Afterwards its target accepts everything.
func (w *world) giveUp(texts ...string) {
	w.t.Helper()
	w.topic("dead", 1)
	w.answers(func(out http.ResponseWriter, _ *received) { out.WriteHeader(http.StatusInternalServerError) })
	w.append(0, texts...)
	w.push(oneAttempt)
	w.after(time.Second)
	w.answers(nil)
}

// storeLetters appends records with the value copy and these headers to the topic dead.
func (w *world) storeLetters(each ...[]batch.Header) {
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

// open expects the offsets of the open letters of c, separated by spaces.
func (w *world) open(want string) openapi.DeadLetterList {
	w.t.Helper()
	synctest.Wait()
	list, err := w.DeadLetters(w.t.Context(), "t", "c", 0, 0, 1000)
	w.must(err)
	var offsets []string
	for _, l := range list.Items {
		offsets = append(offsets, fmt.Sprint(l.Offset))
	}
	if got := strings.Join(offsets, " "); got != want || list.Open != len(offsets) || !list.Complete {
		w.t.Fatalf("open letters %q in %+v, want %q", got, list, want)
	}
	return list
}

func (w *world) resend(offset int64, want string) *openapi.PushAttempt {
	w.t.Helper()
	got, err := w.Resend(w.t.Context(), "t", "c", openapi.ResendRequest{Offset: offset})
	w.must(err)
	if sends := want == "accepted" || want == "failed"; got.Result != want || (got.Attempt != nil) != sends {
		w.t.Fatalf("offset %d: %+v, want %s", offset, got, want)
	}
	return got.Attempt
}

func (w *world) dismiss(offset int64) {
	w.t.Helper()
	_, err := w.Dismiss(w.t.Context(), "t", "c", openapi.DismissRequest{Partition: new(0), Offset: &offset})
	w.must(err)
}

// state expects the state of a record for c.
func (w *world) state(offset int64, want string) openapi.StoryConsumer {
	w.t.Helper()
	synctest.Wait()
	story, err := w.Story(w.t.Context(), &webhook.StoryRequest{
		Partition: store.Partition{Topic: "t"}, Offset: offset, Answers: true, MaySee: func(*store.Consumer) bool { return true },
		Read: func(r store.Read) (store.Records, error) { return w.engine.Read(w.t.Context(), r) },
	})
	w.must(err)
	if story.Consumers[0].State != want {
		w.t.Fatalf("offset %d: %+v, want %s", offset, story, want)
	}
	return story.Consumers[0]
}

func (w *world) trim(topic string, before int64) {
	w.t.Helper()
	_, err := w.engine.Trim(w.t.Context(), store.Partition{Topic: topic}, before)
	w.must(err)
}

func (w *world) erase(topic string, offsets ...int64) {
	w.t.Helper()
	e := store.Erasure{Partition: store.Partition{Topic: topic}, Offsets: offsets}
	_, err := w.engine.Erase(w.t.Context(), e)
	w.must(err)
	w.ForgetErased(w.t.Context(), &e)
}

// shows expects which of the push, the list of letters and the story of a record contain a text.
func (w *world) shows(text string, offset int64, state, want string) {
	w.t.Helper()
	story := w.state(offset, state)
	list, err := w.DeadLetters(w.t.Context(), "t", "c", 0, 0, 1000)
	w.must(err)

	var showing []string
	for i, answer := range []any{w.shown(), list, story} {
		body, err := json.Marshal(answer)
		if w.must(err); strings.Contains(string(body), text) {
			showing = append(showing, []string{"push", "list", "story"}[i])
		}
	}

	if got := strings.Join(showing, " "); got != want {
		w.t.Fatalf("%q is shown by %q, want %q", text, got, want)
	}
}

// stored returns the number of records in a topic.
func (w *world) stored(topic string, partitions int) (n int64) {
	w.t.Helper()
	for partition := range partitions {
		b, err := w.engine.Bounds(w.t.Context(), store.Partition{Topic: topic, Number: partition})
		w.must(err)
		n += b.HighWatermark
	}
	return n
}
