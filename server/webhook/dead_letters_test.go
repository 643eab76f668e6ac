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

func TestLettersStayOpenUntilTheyAreClosed(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.giveUp("a", "b", "c", "d")
		w.seek(0) // a replay closes nothing
		w.after(time.Minute)
		w.open("0 1 2 3")
		if attempt := w.resend(1, "accepted"); attempt.ID != idOf(w.requests()[1]) {
			w.t.Errorf("resent as %s", attempt.ID)
		}
		w.dismiss(2)
		w.restart()
		if f := w.OpenLetters(w.t.Context())[0].Finding; f.Code != "dead-letters" || f.Times != 2 || f.Topic != "t" ||
			f.Consumer != "c" {
			w.t.Errorf("after a restart: %+v", f)
		}
		w.open("0 3")
		w.state(1, "resent")
		w.state(2, "dismissed")
		w.resend(2, "accepted")
		w.state(2, "resent")

		w.refuses("b", http.StatusBadRequest)
		w.resend(1, "failed")
		w.open("0 3")
		w.seek(1) // its newest letter counts
		w.after(time.Minute)
		if list := w.open("0 1 3"); list.Items[1].Error != "400" {
			w.t.Errorf("%+v", list.Items[1])
		}
		w.trim("dead", 1)
		w.open("1 3")
		w.must(w.engine.DeleteTopic(w.t.Context(), "dead"))
		w.after(5 * time.Second)
		if got := w.OpenLetters(w.t.Context())[0]; got.Open != 0 || got.Finding != nil {
			w.t.Errorf("without the topic: %+v", got)
		}
		w.topic("dead", 1) // the marks of its namesake mean nothing
		w.storeLetters(headers("oncelog-origin", "t/0/0"), headers("oncelog-origin", "t/0/1"), headers("oncelog-origin", "t/0/2"))
		w.open("0 1 2")
	})
}

func TestWhichLettersBelongToAConsumer(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 1)
		w.storeLetters(headers("oncelog-origin", "t/0/9"))
		w.after(time.Second)
		w.must(w.engine.DeleteTopic(w.t.Context(), "t"))
		w.topic("t", 1)
		w.append(0, "copy", "b", "c")
		w.push(oneAttempt)

		w.storeLetters(
			headers("oncelog-origin", "t/0/2", "oncelog-consumer", "c"),
			headers("oncelog-origin", "t/0/0", "oncelog-error", "500"), // as release 0.3 stored it
			headers("oncelog-origin", "t/0/1", "oncelog-consumer", "other"),
			headers("oncelog-origin", "other/0/1"),
			headers("oncelog-origin", "t/0/x"),
			nil,
		)

		if l := w.open("0 2").Items[0]; l.ID != nil || l.Answer != nil {
			w.t.Errorf("%+v", l)
		}
		if attempt := w.resend(0, "accepted"); attempt.ID != idOf(w.requests()[0]) {
			w.t.Errorf("an old letter was resent as %s", attempt.ID)
		}

		w.sent("copy b c copy")
		w.open("2")
	})
}

func TestResendAfterATrimSendsTheCopy(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.appendRecords(0, batch.Record{
			Key: []byte("k"), Value: []byte("<a/>"), ValueForm: batch.FormRaw, ContentType: "text/xml",
			Headers: headers("X-GitHub-Event", "push"),
		})
		w.giveUp("b", "c", "d")
		w.storeLetters(headers("oncelog-origin", "t/0/1"),
			headers("oncelog-origin", "t/0/2", "oncelog-id", "msg_1", "oncelog-omitted", "true"))
		w.trim("t", 4)
		w.resend(0, "accepted")
		if all := w.requests(); all[4].body != "<a/>" || fmt.Sprint(all[4].Header) != fmt.Sprint(all[0].Header) {
			w.t.Errorf("first %v, then %v", all[0].Header, all[4].Header)
		}

		w.resend(1, "gone")
		w.resend(2, "gone")
		w.trim("dead", 4)
		w.resend(3, "gone")
		w.open("1 2")
	})
}

func TestStatesBeforeALetter(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.answers(func(out http.ResponseWriter, r *received) {
			if r.body == "bad" {
				http.Error(out, "not now", http.StatusServiceUnavailable)
			}
		})

		key := []byte("yes")
		w.appendRecords(0, batch.Record{Key: key}, batch.Record{}, batch.Record{Key: key, Value: []byte("bad")},
			batch.Record{Key: key}, batch.Record{})
		w.push(openapi.PushRequest{Filter: map[string][]string{"key": {"yes"}}})
		w.after(time.Second)
		if c := w.state(0, "passed"); *c.Attempt.Status != 200 || c.Filtered {
			w.t.Errorf("%+v", c)
		}
		if c := w.state(1, "passed"); c.Attempt != nil || !c.Filtered {
			w.t.Errorf("%+v", c)
		}

		if c := w.state(2, "failing"); *c.Attempt.Answer != "not now " {
			w.t.Errorf("%+v", c.Attempt)
		}
		w.state(3, "waiting")

		for offset, want := range []string{"accepted", "filtered", "waiting", "waiting", "filtered"} {
			w.resend(int64(offset), want)
		}
		if next := w.position(0).NextOffset; next != 2 {
			w.t.Errorf("resends have moved the position to %d", next)
		}
	})
}

func TestStoryKnowsMoreAttemptsThanThePushShows(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.append(0, strings.Fields(strings.Repeat("x ", 201))...)
		w.push(openapi.PushRequest{})
		w.after(time.Second)
		if shown := w.shown().Attempts; len(shown) != 20 || shown[0].Offset != 200 ||
			w.state(0, "passed").Attempt != nil || w.state(1, "passed").Attempt == nil {
			w.t.Errorf("%+v", shown)
		}
	})
}

func TestListIsIncompleteWithoutMemory(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.options.Memory = 500 // two letters
		w.restart()
		w.giveUp("a", "b", "c")
		dismissed, err := w.Dismiss(w.t.Context(), "t", "c", openapi.DismissRequest{All: true})
		w.must(err)
		if got := w.OpenLetters(w.t.Context())[0]; dismissed != 2 || got.Open != 0 || got.Finding == nil {
			w.t.Fatalf("%d dismissed, and then %+v", dismissed, got)
		}
		w.state(2, "unknown")
		w.trim("dead", 2)
		w.open("2")
	})
}

func TestLetterAlwaysFits(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		full := batch.Record{}
		for i := range store.MaxHeaders {
			full.Headers = append(full.Headers, batch.Header{Name: fmt.Sprint("h", i)})
		}
		full.Headers[0].Name = "oncelog-omitted"
		full.Value = make([]byte, int(store.DefaultConfig().MaxBatchBytes)-full.PayloadBytes())
		w.appendRecords(0, full)
		w.giveUp("next")
		w.open("0 1")
		if got := w.records("dead")[0]; len(got.Value) != len(full.Value) || len(got.Headers) != store.MaxHeaders ||
			got.Headers[0].Name != "h1" {
			w.t.Errorf("%d bytes with %v", len(got.Value), got.Headers)
		}
	})
}

func TestAnswerShowsNoSecret(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 1)
		w.answers(func(out http.ResponseWriter, r *received) {
			out.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(out, "%s\n%s\t%s %s\x00%s", r.RequestURI, r.URL.Path, r.Header.Get("Authorization"),
				r.Header.Get("Webhook-Signature"), strings.Repeat("ü", 200))
		})

		settings := oneAttempt
		settings.URL, settings.Secrets = "http://target.test/in/s%C3%A9cret-path?token=12345678", []string{secret}
		settings.Headers = map[string]string{"Authorization": "Bearer " + strings.Repeat("x", 300)}
		w.append(0, "a")
		w.push(settings)
		w.after(time.Second)
		got := *w.open("0").Items[0].Answer
		signature := w.requests()[0].Header.Get("Webhook-Signature")
		if !strings.HasPrefix(got, "/in/…?token=… /in/… Bearer … v1,") || !strings.HasSuffix(got, "üü") ||
			len(got) < 199 || len(got) > 200 ||
			strings.Contains(got, signature[3:23]) || got != *w.shown().Attempts[0].Answer {
			w.t.Errorf("%q", got)
		}
	})
}

func TestClosedConnectionsMakeOneLetterUntilTheTargetAnswers(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 1)
		w.answers(func(_ http.ResponseWriter, r *received) {
			if r.body == "crash" {
				panic(http.ErrAbortHandler)
			}
		})

		w.append(0, "crash", "good", "crash", "crash", "crash")
		w.push(oneAttempt)
		w.after(time.Hour)
		if l := w.open("0 2").Items[0]; l.Error != "closed" {
			w.t.Errorf("%+v", l)
		}

		w.must(w.PausePush(w.t.Context(), "t", "c", false))
		w.after(time.Hour)
		w.open("0 2 3")
		w.restart()
		w.open("0 2 3 4")
	})
}

func TestLongKeyIsLeftOutOfTheRequest(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.appendRecords(0, batch.Record{Key: []byte(strings.Repeat("k", 1024))},
			batch.Record{Key: []byte(strings.Repeat("ü", 200))})
		w.push(openapi.PushRequest{})
		if got := w.requests(); len(got[0].Header.Get("Oncelog-Key")) != 1024 || got[1].Header["Oncelog-Key"] != nil {
			w.t.Errorf("%v", got[1].Header)
		}
	})
}

func TestErasedRecordsAndLetters(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		erase := func(topic string, offset int64) {
			_, err := w.engine.Erase(w.t.Context(), store.Erasure{
				Partition: store.Partition{Topic: topic}, Offsets: []int64{offset},
			})
			w.must(err)
			w.Erased(w.t.Context(), topic)
		}

		w.giveUp("a", "b", "c")
		w.open("0 1 2")
		erase("t", 1)
		w.resend(1, "gone") // although its letter has a copy
		w.state(1, "dead-letter")
		erase("dead", 1)
		if got := w.OpenLetters(w.t.Context())[0]; got.Open != 2 {
			w.t.Errorf("%+v", got)
		}

		w.open("0 2")
		if c := w.state(1, "unknown"); c.Letter != nil {
			w.t.Errorf("%+v", c.Letter)
		}

		w.resend(2, "accepted")
		w.sent("a b c c")
	})
}

func TestFullMarksChangeNothing(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.giveUp("a")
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
			w.storeLetters(headers("oncelog-origin", fmt.Sprint("t/0/", offset+1)))
		}

		for offset := int64(0); err == nil; offset += 2 {
			if _, err = w.Dismiss(w.t.Context(), "t", "c", openapi.DismissRequest{
				Partition: new(0), Offset: &offset,
			}); offset > 8 {
				w.t.Fatal("the marks never get full")
			}
		}

		w.coded(err, store.CodeTooLarge)
		list, err := w.DeadLetters(w.t.Context(), "t", "c", 0, 8, 1)
		if w.must(err); len(list.Items) != 1 {
			w.t.Errorf("%+v", list)
		}
	})
}

// A gateway remembers only a consumer's last transactions, and refuses the retry of an older one with offset-behind.
func TestForgottenTransactionStoresItsLetterOnce(t *testing.T) {
	t.Parallel()
	for _, concurrency := range []int{1, 16} {
		t.Run(fmt.Sprint(concurrency), func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.topic("dead", 1)
				w.steerCommits(func(ctx context.Context, u store.Unit) ([]store.Ack, error) {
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

				w.answers(func(out http.ResponseWriter, _ *received) { out.WriteHeader(http.StatusBadRequest) })
				w.appendKeyed(0, "anna-0", "bert-1", "carl-2")
				w.push(openapi.PushRequest{Concurrency: &concurrency, DeadLetterTopic: "dead", MaxAttempts: new(1)})
				w.after(time.Minute)

				w.committed(3, "")
				w.open("0 1 2")
				if letters, requests := w.stored("dead", 1), len(w.requests()); letters != 3 || requests != 3 {
					w.t.Errorf("got %d dead letters after %d requests, want 3 of each", letters, requests)
				}
			})
		})
	}
}
