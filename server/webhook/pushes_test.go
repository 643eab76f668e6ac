package webhook_test

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/server/webhook/signature"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

func TestPushSendsInOrderAndCommits(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.append(0, "a", "b")
		w.push(openapi.PushRequest{})
		w.sent("a b")
		w.append(0, "c")
		w.sent("a b c")
		w.after(time.Second)
		if p := w.position(0); p.NextOffset != 3 {
			w.t.Fatalf("a second after the progress: %+v", p)
		}

		w.after(time.Hour)
		if p := w.position(0); p.Holder != "" {
			w.t.Fatalf("an idle push holds a lease: %+v", p)
		}

		w.append(0, "d")
		w.sent("a b c d")
		w.restart()
		w.after(time.Minute)
		w.sent("a b c d")
	})
}

func TestPushRequest(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.appendRecords(0,
			batch.Record{Key: []byte("a b/ü\r\n+"), Value: []byte(` {"a": 1} `), ValueForm: batch.FormJSON, Headers: []batch.Header{
				{Name: "X-GitHub-Event", Value: "push"},
				{Name: "trace", Value: "1"},
				{Name: "trace", Value: "2\r\nX-Added: yes"},
				{Name: "private", Value: "x"},
				{Name: "webhook-id", Value: "forged"},
				{Name: "authorization", Value: "forged"},
				{Name: "content-length", Value: "1"},
			}},
			batch.Record{Value: []byte("\xff"), ValueForm: batch.FormBytes},
			batch.Record{Value: []byte("<a/>"), ValueForm: batch.FormRaw, ContentType: "text/xml"},
			batch.Record{},
		)

		w.push(openapi.PushRequest{
			Secrets: []string{secret}, Headers: map[string]string{"Authorization": "Bearer x"},
			ForwardHeaders: []string{"Trace", "webhook-id", "authorization", "content-length"},
		})

		w.sent(` {"a": 1}  ` + "\xff <a/> ")
		got := w.requests()
		id := got[0].Header.Get("Webhook-Id")
		if !regexp.MustCompile(`^msg_[0-9a-f]{32}$`).MatchString(id) || id == got[1].Header.Get("Webhook-Id") {
			w.t.Errorf("id %q", id)
		}

		for name, want := range map[string]string{
			"Idempotency-Key": id, "Webhook-Id": id, "Oncelog-Topic": "t", "Oncelog-Partition": "0", "Oncelog-Offset": "0",
			"Oncelog-Key": "a%20b%2F%C3%BC%0D%0A%2B", "Authorization": "Bearer x", "X-Github-Event": "push", "Trace": "1",
			"Private": "", "X-Added": "",
		} {
			if v := strings.Join(got[0].Header.Values(name), ","); v != want {
				w.t.Errorf("%s: %q, want %q", name, v, want)
			}
		}

		receiver, err := signature.New("standard", signature.Options{}, []string{secret})
		w.must(err)
		for i, media := range []string{"application/json", "application/octet-stream", "text/xml", "application/json"} {
			w.must(receiver.Verify(&signature.Request{Header: got[i].Header, Body: []byte(got[i].body)}, time.Now()))
			if v := got[i].Header.Get("Content-Type"); v != media {
				w.t.Errorf("record %d has the type %q, want %q", i, v, media)
			}
		}
	})
}

func TestFailingRecordBlocksOnlyItsPartition(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.refuses("bad", http.StatusServiceUnavailable)
		w.append(0, "bad", "next")
		w.push(openapi.PushRequest{Secrets: []string{secret}, MaxDelayMs: new(int64(8000))})
		w.after(2 * time.Second)
		w.finds("")
		w.after(2 * time.Minute)

		tries := w.requests()
		for i := 1; i < len(tries); i++ {
			want := min(125*time.Millisecond<<(i-1), 8*time.Second)
			if gap := tries[i].at.Sub(tries[i-1].at); gap < want*8/10 || gap > want*12/10 || tries[i].body != "bad" {
				w.t.Fatalf("attempt %d has %q after %v, want about %v", i, tries[i].body, gap, want)
			}
			if h := tries[i].Header; h.Get("Webhook-Id") != tries[0].Header.Get("Webhook-Id") ||
				h.Get("Webhook-Timestamp") != strconv.FormatInt(tries[i].at.Unix(), 10) {
				w.t.Fatalf("attempt %d has another id, or an old signature: %v", i, h)
			}
		}

		if p := w.position(0); p.Holder == "" || time.Until(p.ExpiresAt) < push.LeaseTime-5*time.Second {
			w.t.Errorf("a partition that waits does not keep its lease: %+v", p)
		}
		if p := w.shown().Partitions[0]; p.Failures != len(tries) || p.RetryAt == nil || p.Lag != 2 {
			w.t.Errorf("after %d attempts: %+v", len(tries), p)
		}
		if f := w.finds("push-blocked")[0]; f.Topic != "t" || f.Consumer != "c" || !strings.Contains(f.Sentence, "503") {
			w.t.Errorf("%+v", f)
		}

		w.append(1, "other")
		w.answers(nil)
		before := strings.Repeat("bad ", len(tries))
		w.sent(before + "other")
		w.must(w.PausePush(w.t.Context(), "t", "c", false)) // ends the wait
		w.sent(before + "other bad next")
		w.finds("")
	})
}

func TestRetryAfterIsAMinimum(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		values := []string{"90", "", "86400", "soon"}
		w.answers(func(out http.ResponseWriter, r *received) {
			if len(values) == 3 {
				values[0] = r.at.Add(time.Minute).UTC().Format(http.TimeFormat)
			}
			if len(values) > 0 {
				out.Header().Set("Retry-After", values[0])
				out.WriteHeader(http.StatusTooManyRequests)
				values = values[1:]
			}
		})

		w.append(0, "a")
		w.push(openapi.PushRequest{MaxDelayMs: new(int64(1000))})
		w.after(2 * time.Hour)
		w.sent("a a a a a")

		got := w.requests()
		for i, want := range []time.Duration{90 * time.Second, time.Minute, time.Hour, time.Second} {
			if gap := got[i+1].at.Sub(got[i].at); (gap - want).Abs() > time.Second {
				w.t.Errorf("wait %d is %v, want %v", i, gap, want)
			}
		}
	})
}

func TestOnlyTheRecordsFaultMakesADeadLetter(t *testing.T) {
	t.Parallel()
	for answer, cause := range map[string]string{
		"400": "400", "413": "413", "415": "415", "422": "422", "431": "431", "500": "500", "hangs": "timeout",
		"302": "", "401": "", "404": "", "410": "", "429": "", "503": "", "away": "",
	} {
		t.Run(answer, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.topic("dead", 1)
				w.away = answer == "away"
				w.answers(func(out http.ResponseWriter, r *received) {
					if status, err := strconv.Atoi(answer); r.body == "bad" && err == nil {
						out.Header().Set("Location", "/elsewhere")
						out.WriteHeader(status)
					} else if r.body == "bad" {
						<-r.Context().Done()
					}
				})

				bad := batch.Record{
					Key: []byte("k"), Value: []byte("bad"), ValueForm: batch.FormRaw, ContentType: "a/b",
					Headers: []batch.Header{{Name: "h", Value: "v"}},
				}
				w.appendRecords(0, bad)
				w.append(0, "good")
				w.push(openapi.PushRequest{DeadLetterTopic: "dead", MaxAttempts: new(3)})
				w.after(5 * time.Minute)
				dead := w.records("dead")
				if cause == "" {
					if p := w.shown(); len(dead) > 0 || p.Partitions[0].NextOffset != 0 || p.Partitions[0].Failures < 4 {
						w.t.Fatalf("dead letters %v, push %+v", dead, p)
					}
					return
				}

				w.sent("bad bad bad good")
				bad.Timestamp = batch.NoTimestamp
				bad.Headers = append(bad.Headers,
					headers("oncelog-origin", "t/0/0", "oncelog-error", cause, "oncelog-consumer", "c", "oncelog-id",
						idOf(w.requests()[0]))...)
				if fmt.Sprint(dead) != fmt.Sprint([]batch.Record{bad}) {
					w.t.Fatalf("dead letters %v, want %v", dead, bad)
				}

				w.seek(0)
				w.after(5 * time.Minute)
				if n := len(w.records("dead")); n != 2 || w.position(0).NextOffset != 2 {
					w.t.Fatalf("after a replay there are %d dead letters, and the position is %+v", n, w.position(0))
				}
			})
		})
	}
}

func TestRefusedDeadLetterBlocks(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 1)
		w.refuses("bad", http.StatusBadRequest)
		w.push(openapi.PushRequest{DeadLetterTopic: "dead", MaxAttempts: new(1)})
		w.must(w.engine.DeleteTopic(w.t.Context(), "dead"))
		w.append(0, "bad", "good")
		w.after(time.Minute)
		if f := w.finds("push-blocked")[0]; !strings.Contains(f.Sentence, "dead letter") || w.position(0).NextOffset != 0 {
			w.t.Fatalf("%+v at %+v", f, w.position(0))
		}

		w.topic("dead", 1)
		w.after(10 * time.Minute)
		if len(w.records("dead")) != 1 || w.position(0).NextOffset != 2 {
			w.t.Fatalf("%v at %+v", w.records("dead"), w.position(0))
		}
	})
}

func TestFilter(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.push(openapi.PushRequest{Filter: map[string][]string{
			"body:/v": {"in.*", "1.0", "true"}, "key": {"k*"}, "header:H": {"y"},
		}})
		for _, r := range [][3]string{
			{`{"v":"in.a"}`, "k1", "y"},
			{`{"v":1.0}`, "k", "y"},
			{`{"v":true}`, "k", "y"},
			{`{"v":1}`, "k", "y"},
			{`{"v":"in"}`, "k", "y"},
			{`{}`, "k", "y"},
			{`text`, "k", "y"},
			{`{"v":"in.b"}`, "x", "y"},
			{`{"v":"in.c"}`, "k", "yes"},
		} {
			w.appendRecords(0, batch.Record{
				Value: []byte(r[0]), Key: []byte(r[1]), Headers: []batch.Header{{Name: "h", Value: r[2]}},
			})
		}

		w.append(0, `{"v":true}`)
		w.after(time.Second)
		w.sent(`{"v":"in.a"} {"v":1.0} {"v":true}`)
		if p := w.position(0); p.Lag != 0 {
			w.t.Errorf("the others are not committed: %+v", p)
		}
	})
}

func TestPauseLetsTheRequestFinish(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.answers(func(http.ResponseWriter, *received) { time.Sleep(10 * time.Second) })
		w.append(0, "a", "b")
		w.push(openapi.PushRequest{})
		w.sent("a")
		w.must(w.PausePush(w.t.Context(), "t", "c", true))
		w.after(10 * time.Second)
		if p := w.position(0); p.NextOffset != 1 || p.Holder != "" {
			w.t.Fatalf("paused at %+v", p)
		}

		w.push(openapi.PushRequest{})
		w.restart()
		w.after(time.Hour)
		w.sent("a")
		if p := w.shown(); !p.Paused || *p.PausedBecause != "request" {
			w.t.Fatalf("%+v", p)
		}

		w.must(w.PausePush(w.t.Context(), "t", "c", false))
		w.after(time.Minute)
		w.sent("a b")
	})
}

func TestRestorePausesAndRestartDoesNot(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.push(openapi.PushRequest{})
		for _, want := range []string{"", "a"} {
			w.after(time.Minute)
			w.Close()
			w.engine.change(func() { w.engine.restoredAt = time.Now() })
			w.restart()
			w.append(0, "a")
			w.push(openapi.PushRequest{})
			w.after(time.Minute)
			w.sent(want)
			if w.finds("push-blocked"); *w.shown().PausedBecause != "restored" {
				w.t.Fatalf("%+v", w.shown())
			}

			w.must(w.PausePush(w.t.Context(), "t", "c", false))
			w.restart()
			w.finds("")
		}

		w.sent("a a")
		w.must(w.tryPush("new", openapi.PushRequest{}))
		w.sent("a a a a")
	})
}

func TestSeekSkipsAndReplays(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.refuses("bad", http.StatusBadRequest)
		w.append(0, "a", "bad")
		w.push(openapi.PushRequest{})
		w.after(time.Minute)
		w.finds("push-blocked")
		w.seek(2)
		w.after(5 * time.Second)
		w.finds("")
		w.answers(nil)
		first := w.requests()
		w.seek(0)
		again := w.requests()[len(first):]
		if len(again) != 2 || again[0].Header.Get("Webhook-Id") != first[0].Header.Get("Webhook-Id") {
			w.t.Fatalf("replayed %v", again)
		}
	})
}

func TestSeekDoesNotOverlapRequests(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.answers(func(http.ResponseWriter, *received) { time.Sleep(10 * time.Second) })
		w.append(0, "a", "b", "c")
		w.push(openapi.PushRequest{})
		w.sent("a")
		w.seek(2)
		w.after(9 * time.Second)
		w.sent("a")
		w.after(time.Minute)
		w.sent("a c")
	})
}

func TestNoRequestAfterAFailedCommit(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.answers(func(http.ResponseWriter, *received) { time.Sleep(time.Second) })
		w.engine.change(func() { w.engine.commitErr = store.Errorf(store.CodeStorageFull, "the disk is full") })
		w.append(0, "a", "b", "c", "d")
		w.push(openapi.PushRequest{})
		w.after(20 * time.Second)
		w.sent("a b")
		w.finds("push-blocked")
		w.engine.change(func() { w.engine.commitErr = nil })
		w.after(5 * time.Second)
		w.sent("a b c d")
		w.finds("")
	})
}

func TestLeasesOfACrashAndOfOthersAreEnded(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		for partition, member := range []string{"push-7", "worker"} {
			w.append(partition, "a")
			_, err := w.engine.Claim(w.t.Context(), store.Claim{
				Topic: "t", Consumer: "c", Member: member, Principal: "bert", MaxPartitions: 1, TTL: time.Hour,
			})
			w.must(err)
		}

		w.push(openapi.PushRequest{})
		w.sent("a a")
		w.coded(w.CheckUnpushed(w.t.Context(), "t", "c"), store.CodeConsumerPushed)
		w.must(w.DeletePush(w.t.Context(), "t", "c"))
		w.must(w.CheckUnpushed(w.t.Context(), "t", "c"))
		if c, _ := w.engine.Consumer(w.t.Context(), "t", "c"); c.Owner != "bert" || c.Partitions[1].NextOffset != 1 ||
			c.Partitions[1].Holder != "" {
			w.t.Fatalf("after the deletion: %+v", c)
		}
	})
}

func TestBadTargetsDelayNobody(t *testing.T) {
	inWorld(t, 12, func(w *world) {
		w.answers(func(out http.ResponseWriter, r *received) {
			switch r.URL.Path {
			case "/hangs":
				<-r.Context().Done()
			case "/endless":
				for r.Context().Err() == nil {
					fmt.Fprint(out, "more")
					http.NewResponseController(out).Flush() //nolint:errcheck // the loop ends with the connection
					time.Sleep(10 * time.Millisecond)
				}
			}
		})

		for _, name := range []string{"hangs", "endless", "c"} {
			w.must(w.tryPush(name, openapi.PushRequest{}))
		}

		for partition := range 12 {
			w.append(partition, "a", "b")
		}

		count := func(path string) int {
			return len(slices.DeleteFunc(w.requests(), func(r received) bool { return r.URL.Path != path }))
		}
		if n := count("/c"); n != 24 {
			w.t.Errorf("the healthy target has %d of 24 records at once", n)
		}

		w.after(time.Second)
		if hanging, endless := count("/hangs"), count("/endless"); hanging != 8 || endless != 24 {
			w.t.Errorf("%d requests hang, want 8; %d of 24 got an endless success", hanging, endless)
		}

		began := time.Now()
		if w.Close(); time.Since(began) > 4*time.Second {
			w.t.Errorf("stopping took %v", time.Since(began))
		}
	})
}

func TestTrimmedRecordsAreReported(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.push(openapi.PushRequest{})
		w.must(w.PausePush(w.t.Context(), "t", "c", true))
		w.append(0, "a", "b", "c")
		_, err := w.engine.Trim(w.t.Context(), store.Partition{Topic: "t"}, 2)
		w.must(err)
		w.after(6 * time.Second)
		w.finds("push-trimmed")
		w.must(w.PausePush(w.t.Context(), "t", "c", false))
		w.sent("c")
		if f := w.finds("push-trimmed")[0]; f.Times != 2 || f.Consumer != "c" {
			w.t.Errorf("%+v", f)
		}

		w.after(time.Hour)
		w.finds("")
	})
}

func TestPushGoesWithItsTopic(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.refuses("a", http.StatusBadGateway)
		w.append(0, "a")
		w.push(openapi.PushRequest{})
		w.sent("a")
		w.must(w.engine.DeleteTopic(w.t.Context(), "t"))
		w.topic("t", 1)
		w.append(0, "b")
		w.after(time.Minute)
		w.sent("a")
		if names, _ := w.engine.Consumers(w.t.Context(), "t"); len(names) > 0 {
			w.t.Errorf("the new topic has the consumers %v", names)
		}
	})
}

func TestRefusedPushChangesNothing(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		for member, p := range map[string]openapi.PushRequest{
			"url":              {URL: "ftp://hidden"},
			"preset":           {Preset: "twilio"},
			"secrets/0":        {Secrets: []string{"hidden"}},
			"headers":          {Headers: map[string]string{"A": "hidden\r\nB: c"}},
			"forwardHeaders/0": {ForwardHeaders: []string{"a b"}},
			"filter":           {Filter: map[string][]string{"type": {"a"}}},
			"deadLetterTopic":  {DeadLetterTopic: "t"},
		} {
			err := w.tryPush("c", p)
			if w.coded(err, store.CodeInvalidArgument); !strings.Contains(err.Error(), ": "+member+" ") ||
				strings.Contains(err.Error(), "hidden") {
				w.t.Errorf("%s: %v", member, err)
			}
		}

		w.coded(w.tryPush("c", openapi.PushRequest{Headers: map[string]string{"webhook-id": "x"}}), store.CodeInvalidArgument)
		w.coded(w.tryPush("c", openapi.PushRequest{DeadLetterTopic: "absent"}), store.CodeInvalidArgument)
		w.coded(w.tryPush("c", openapi.PushRequest{URL: "https://127.0.0.2/"}), store.CodeTargetRefused)
		w.options.Key = nil
		w.restart()
		w.coded(w.tryPush("c", openapi.PushRequest{}), store.CodeUnsupported)
		settings, _, _ := w.engine.Settings(w.t.Context())
		if names, _ := w.engine.Consumers(w.t.Context(), "t"); len(names)+len(settings) > 0 {
			w.t.Errorf("consumers %v, settings %v", names, settings)
		}
	})
}
