package webhook_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

func TestDeadLettersStayOpenUntilTheyAreClosed(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.makeDeadLetters("a", "b", "c", "d")
		w.seek(0) // a replay closes nothing
		w.advance(time.Minute)
		w.wantOpen("0 1 2 3")
		if attempt := w.wantResend(1, "accepted"); attempt.ID != webhookID(w.requests()[1]) {
			w.t.Errorf("resent as %s, want the ID of the first request", attempt.ID)
		}

		w.dismiss(2)
		w.restart()
		f := w.OpenLetters(w.t.Context())[0].Finding
		if f.Code != "dead-letters" || f.Times != 2 || f.Topic != "t" || f.Consumer != "c" {
			w.t.Errorf("after a restart, the finding is %+v, want 2 dead-letters of topic t and consumer c", f)
		}
		w.wantOpen("0 3")
		w.wantState(1, "resent")
		w.wantState(2, "dismissed")
		w.wantResend(2, "accepted")
		w.wantState(2, "resent")

		w.refuseBody("b", http.StatusBadRequest)
		w.wantResend(1, "failed")
		w.wantOpen("0 3")

		w.seek(1) // its newest dead letter counts
		w.advance(time.Minute)
		if list := w.wantOpen("0 1 3"); list.Items[1].Error != "400" {
			w.t.Errorf("got the dead letter %+v, want the newest, with the error 400", list.Items[1])
		}

		w.trim("dead", 1)
		w.wantOpen("1 3")

		w.must(w.engine.DeleteTopic(w.t.Context(), "dead"))
		w.advance(5 * time.Second)
		if got := w.OpenLetters(w.t.Context())[0]; got.Open != 0 || got.Finding != nil {
			w.t.Errorf("without the topic, got %+v, want no open dead letters and no finding", got)
		}

		w.createTopic("dead", 1) // the states of the deleted topic's dead letters do not apply to it
		w.storeDeadLetters(headers("oncelog-origin", "t/0/0"), headers("oncelog-origin", "t/0/1"),
			headers("oncelog-origin", "t/0/2"))
		w.wantOpen("0 1 2")
	})
}

// A dead letter belongs to a consumer if it names the consumer's topic, and either that consumer or none. One that is
// older than the topic belongs to its deleted predecessor.
func TestWhichDeadLettersBelongToAConsumer(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.createTopic("dead", 1)
		w.storeDeadLetters(headers("oncelog-origin", "t/0/9"))
		w.advance(time.Second)
		w.must(w.engine.DeleteTopic(w.t.Context(), "t"))
		w.createTopic("t", 1)
		w.append(0, "copy", "b", "c")
		w.putPush(oneAttemptPush)

		w.storeDeadLetters(
			headers("oncelog-origin", "t/0/2", "oncelog-consumer", "c"),
			headers("oncelog-origin", "t/0/0", "oncelog-error", "500"), // as release 0.3 stored it
			headers("oncelog-origin", "t/0/1", "oncelog-consumer", "other"),
			headers("oncelog-origin", "other/0/1"),
			headers("oncelog-origin", "t/0/x"),
			nil,
		)

		if l := w.wantOpen("0 2").Items[0]; l.ID != nil || l.Answer != nil {
			w.t.Errorf("got the dead letter %+v, want it without an ID or a response", l)
		}
		if attempt := w.wantResend(0, "accepted"); attempt.ID != webhookID(w.requests()[0]) {
			w.t.Errorf("an old dead letter was resent as %s, want the ID of the first request", attempt.ID)
		}

		w.wantSent("copy b c copy")
		w.wantOpen("2")
	})
}

func TestResendAfterATrimSendsTheCopy(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.appendRecords(0, batch.Record{
			Key: []byte("k"), Value: []byte("<a/>"), ValueForm: batch.FormRaw, ContentType: "text/xml",
			Headers: headers("X-GitHub-Event", "push"),
		})
		w.makeDeadLetters("b", "c", "d")
		w.storeDeadLetters(headers("oncelog-origin", "t/0/1"),
			headers("oncelog-origin", "t/0/2", "oncelog-id", "msg_1", "oncelog-omitted", "true"))
		w.trim("t", 4)
		w.wantResend(0, "accepted")
		if all := w.requests(); all[4].body != "<a/>" || fmt.Sprint(all[4].Header) != fmt.Sprint(all[0].Header) {
			w.t.Errorf("resent %q with %v, want <a/> with %v", all[4].body, all[4].Header, all[0].Header)
		}

		w.wantResend(1, "gone")
		w.wantResend(2, "gone")

		w.trim("dead", 4)
		w.wantResend(3, "gone")
		w.wantOpen("1 2")
	})
}

func TestStatesBeforeADeadLetter(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.respondWith(func(out http.ResponseWriter, r *received) {
			if r.body == "bad" {
				http.Error(out, "not now", http.StatusServiceUnavailable)
			}
		})

		key := []byte("yes")
		w.appendRecords(0, batch.Record{Key: key}, batch.Record{}, batch.Record{Key: key, Value: []byte("bad")},
			batch.Record{Key: key}, batch.Record{})
		w.putPush(openapi.PushRequest{Filter: map[string][]string{"key": {"yes"}}})
		w.advance(time.Second)
		if c := w.wantState(0, "passed"); *c.Attempt.Status != 200 || c.Filtered {
			w.t.Errorf("offset 0 has the story %+v, want an attempt with status 200", c)
		}
		if c := w.wantState(1, "passed"); c.Attempt != nil || !c.Filtered {
			w.t.Errorf("offset 1 has the story %+v, want it filtered, without an attempt", c)
		}

		if c := w.wantState(2, "failing"); *c.Attempt.Answer != "not now " {
			w.t.Errorf("offset 2 has the attempt %+v, want the target's response in it", c.Attempt)
		}
		w.wantState(3, "waiting")

		for offset, want := range []string{"accepted", "filtered", "waiting", "waiting", "filtered"} {
			w.wantResend(int64(offset), want)
		}
		if next := w.position(0).NextOffset; next != 2 {
			w.t.Errorf("after the resends, the position is %d, want 2", next)
		}
	})
}

func TestStoryKnowsMoreAttemptsThanThePushShows(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.append(0, strings.Fields(strings.Repeat("x ", 201))...)
		w.putPush(openapi.PushRequest{})
		w.advance(time.Second)
		if shown := w.describePush().Attempts; len(shown) != 20 || shown[0].Offset != 200 {
			w.t.Errorf("the push shows the attempts %+v, want 20, the newest for offset 200", shown)
		}
		if got := w.wantState(0, "passed").Attempt; got != nil {
			w.t.Errorf("offset 0 has the attempt %+v, want it forgotten", got)
		}
		if w.wantState(1, "passed").Attempt == nil {
			w.t.Error("offset 1 has no attempt, want the last 200 remembered")
		}
	})
}

func TestListIsIncompleteWithoutMemory(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.options.Memory = 500 // two dead letters
		w.restart()
		w.makeDeadLetters("a", "b", "c")
		dismissed, err := w.Dismiss(w.t.Context(), "t", "c", openapi.DismissRequest{All: true})
		w.must(err)
		if got := w.OpenLetters(w.t.Context())[0]; dismissed != 2 || got.Open != 0 || got.Finding == nil {
			w.t.Fatalf("dismissed %d and then got %+v, want 2, none open, and a finding", dismissed, got)
		}
		w.wantState(2, "unknown")

		w.trim("dead", 2)
		w.wantOpen("2")
	})
}

// A record that is at the limits for both size and headers still gets a dead letter.
func TestDeadLetterAlwaysFits(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		full := batch.Record{}
		for i := range store.MaxHeaders {
			full.Headers = append(full.Headers, batch.Header{Name: fmt.Sprint("h", i)})
		}
		full.Headers[0].Name = "oncelog-omitted"
		full.Value = make([]byte, int(store.DefaultConfig().MaxBatchBytes)-full.PayloadBytes())
		w.appendRecords(0, full)
		w.makeDeadLetters("next")
		w.wantOpen("0 1")
		got := w.records("dead")[0]
		if len(got.Value) != len(full.Value) {
			w.t.Errorf("the dead letter's value has %d bytes, want %d", len(got.Value), len(full.Value))
		}
		if len(got.Headers) != store.MaxHeaders || got.Headers[0].Name != "h1" {
			w.t.Errorf("got the headers %v, want %d that begin with h1", got.Headers, store.MaxHeaders)
		}
	})
}

func TestResponseExcerptShowsNoSecret(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.createTopic("dead", 1)
		w.respondWith(func(out http.ResponseWriter, r *received) {
			out.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(out, "%s\n%s\t%s %s\x00%s", r.RequestURI, r.URL.Path, r.Header.Get("Authorization"),
				r.Header.Get("Webhook-Signature"), strings.Repeat("ü", 200))
		})

		settings := oneAttemptPush
		settings.URL, settings.Secrets = "http://target.test/in/s%C3%A9cret-path?token=12345678", []string{secret}
		settings.Headers = map[string]string{"Authorization": "Bearer " + strings.Repeat("x", 300)}
		w.append(0, "a")
		w.putPush(settings)
		w.advance(time.Second)
		got := *w.wantOpen("0").Items[0].Answer
		signature := w.requests()[0].Header.Get("Webhook-Signature")
		if !strings.HasPrefix(got, "/in/…?token=… /in/… Bearer … v1,") {
			w.t.Errorf("got the excerpt %q, want the path, the query and the token redacted", got)
		}
		if strings.Contains(got, signature[3:23]) {
			w.t.Errorf("got the excerpt %q, want the signature redacted", got)
		}
		if !strings.HasSuffix(got, "üü") || len(got) < 199 || len(got) > 200 {
			w.t.Errorf("got the excerpt %q of %d bytes, want 199 or 200 that end with a whole character", got, len(got))
		}
		if shown := *w.describePush().Attempts[0].Answer; shown != got {
			w.t.Errorf("the push shows the excerpt %q, want the dead letter's, %q", shown, got)
		}
	})
}

func TestClosedConnectionsMakeOneDeadLetterUntilTheTargetResponds(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.createTopic("dead", 1)
		w.respondWith(func(_ http.ResponseWriter, r *received) {
			if r.body == "crash" {
				panic(http.ErrAbortHandler)
			}
		})

		w.append(0, "crash", "good", "crash", "crash", "crash")
		w.putPush(oneAttemptPush)
		w.advance(time.Hour)
		if l := w.wantOpen("0 2").Items[0]; l.Error != "closed" {
			w.t.Errorf("got the dead letter %+v, want the error closed", l)
		}

		w.must(w.PausePush(w.t.Context(), "t", "c", false))
		w.advance(time.Hour)
		w.wantOpen("0 2 3")

		w.restart()
		w.wantOpen("0 2 3 4")
	})
}

func TestLongKeyIsLeftOutOfTheRequest(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.appendRecords(0, batch.Record{Key: []byte(strings.Repeat("k", 1024))},
			batch.Record{Key: []byte(strings.Repeat("ü", 200))})
		w.putPush(openapi.PushRequest{})

		got := w.requests()
		if n := len(got[0].Header.Get("Oncelog-Key")); n != 1024 {
			w.t.Errorf("the first Oncelog-Key has %d bytes, want 1024", n)
		}
		if key := got[1].Header["Oncelog-Key"]; key != nil {
			w.t.Errorf("the second request has the Oncelog-Key %q, want none", key)
		}
	})
}

func TestErasedRecordsAndDeadLetters(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		erase := func(topic string, offset int64) {
			_, err := w.engine.Erase(w.t.Context(), store.Erasure{
				Partition: store.Partition{Topic: topic}, Offsets: []int64{offset},
			})
			w.must(err)
			w.Erased(w.t.Context(), topic)
		}

		w.makeDeadLetters("a", "b", "c")
		w.wantOpen("0 1 2")
		erase("t", 1)
		w.wantResend(1, "gone") // although its dead letter has a copy
		w.wantState(1, "dead-letter")
		erase("dead", 1)
		if got := w.OpenLetters(w.t.Context())[0]; got.Open != 2 {
			w.t.Errorf("got %+v, want 2 open dead letters", got)
		}

		w.wantOpen("0 2")
		if c := w.wantState(1, "unknown"); c.Letter != nil {
			w.t.Errorf("the story has the dead letter %+v, want none after its erasure", c.Letter)
		}

		w.wantResend(2, "accepted")
		w.wantSent("a b c c")
	})
}

func TestDismissalBeyondTheSettingsSizeChangesNothing(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.makeDeadLetters("a")
		original, err := w.engine.Topic(w.t.Context(), "t")
		w.must(err)
		dead, err := w.engine.Topic(w.t.Context(), "dead")
		w.must(err)

		marks := fmt.Appendf(nil, `{"topic":"dead","topicId":%q,"runs":{"0":[[9,9,1]`, dead.ID)
		for offset := 10_000; len(marks) < store.MaxSettingBytes-40; offset += 2 {
			marks = fmt.Appendf(marks, ",[%d,%d,1]", offset, offset)
		}

		w.must(w.engine.PutSetting(w.t.Context(), store.Setting{
			Topic: "t", TopicID: original.ID, Name: "letters/c", Value: append(marks, "]}}"...),
		}))
		for offset := range 8 { // each needs a run of its own
			w.storeDeadLetters(headers("oncelog-origin", fmt.Sprint("t/0/", offset+1)))
		}

		for offset := int64(0); err == nil; offset += 2 {
			_, err = w.Dismiss(w.t.Context(), "t", "c", openapi.DismissRequest{Partition: new(0), Offset: &offset})
			if offset > 8 {
				w.t.Fatal("every dismissal succeeded, want the setting to become too large")
			}
		}

		w.wantCode(err, store.CodeTooLarge)
		list, err := w.DeadLetters(w.t.Context(), "t", "c", 0, 8, 1)
		w.must(err)
		if len(list.Items) != 1 {
			w.t.Errorf("got the list %+v, want 1 dead letter", list)
		}

		// An older release can fill the setting to its last bytes. The oldest open dead letter must still fit.
		_, err = w.Dismiss(w.t.Context(), "t", "c", openapi.DismissRequest{Partition: new(0), Offset: new(int64(0))})
		w.must(err)
		_, err = w.Dismiss(w.t.Context(), "t", "c", openapi.DismissRequest{Partition: new(0), Offset: new(int64(1))})
		w.must(err)
	})
}

// A gateway remembers only a consumer's last transactions, and refuses the retry of an older one with offset-behind.
func TestForgottenTransactionStoresItsDeadLetterOnce(t *testing.T) {
	t.Parallel()
	for _, concurrency := range []int{1, 16} {
		t.Run(fmt.Sprint(concurrency), func(t *testing.T) {
			withWebhookEnv(t, 1, func(w *webhookEnv) {
				w.createTopic("dead", 1)
				w.interceptCommits(func(ctx context.Context, u store.Unit) ([]store.Ack, error) {
					if u.Key != nil {
						if len(u.Positions) == 0 {
							w.t.Error("got a transaction with a key that commits no position, want none")
						}
						forgotten := u
						forgotten.Key = &store.Key{Text: "forgotten " + u.Key.Text}
						_, _ = w.engine.Commit(ctx, forgotten)
					}
					return w.engine.Commit(ctx, u)
				})

				w.respondWith(func(out http.ResponseWriter, _ *received) { out.WriteHeader(http.StatusBadRequest) })
				w.appendKeyed(0, "anna-0", "bert-1", "carl-2")
				w.putPush(openapi.PushRequest{Concurrency: &concurrency, DeadLetterTopic: "dead", MaxAttempts: new(1)})
				w.advance(time.Minute)

				w.wantCommitted(3, "")
				w.wantOpen("0 1 2")
				if letters, requests := w.countRecords("dead", 1), len(w.requests()); letters != 3 || requests != 3 {
					w.t.Errorf("got %d dead letters after %d requests, want 3 of each", letters, requests)
				}
			})
		})
	}
}
