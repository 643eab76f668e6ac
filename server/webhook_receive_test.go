package server_test

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

func TestHookWithAToken(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks)
	partition := e.topic("t")
	e.json("PUT", "/topics/t/source",
		`{"preset":"token","header":"X-Pass","secrets":["sesame"],"idempotencyKeyFrom":"body:/id","keepHeaders":["x-*"]}`).is(201)
	e.json("POST", "/hooks/t", `{"id":1}`, "X-Pass: guess").problem("bad-signature")
	e.postTwice("/hooks/t", `{"id":1}`, saysJSON, "X-Pass: sesame", "X-Event: push")
	stored, shown := e.get(partition+"/records"), e.get("/topics/t/source")
	stored.mentions("x-event")
	shown.mentions(`"eventIdsKeptMs":2678400000`, `"outages":[]`)
	if all := slices.Concat(stored.body, shown.body, e.logText()); bytes.Contains(all, []byte("sesame")) ||
		bytes.Contains(all, []byte("guess")) {
		t.Errorf("the token is in %s", all)
	}
}

func TestHookAnswersMetasHandshake(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks)
	e.topic("t")
	e.json("PUT", "/topics/t/source",
		`{"preset":"hmac","header":"X-Hub-Signature-256","secrets":["s"],"idempotencyKeyFrom":"digest","verifyToken":"a b"}`).is(201)
	e = e.unchecked()
	const handshake = "/hooks/t?hub.mode=subscribe&hub.challenge=%3Cb%3E&hub.verify_token="
	if a := e.get(handshake + "a+b").is(200); string(a.body) != "<b>" ||
		!strings.HasPrefix(a.header.Get("Content-Type"), "text/plain") {
		t.Errorf("%v %s", a.header, a.body)
	}

	e.get(handshake + "a").problem("bad-signature")
	e.get(handshake).problem("bad-signature")
	e.json("POST", handshake+"a+b", `{}`).problem("bad-signature")
	if a := e.get("/hooks/t?hub.challenge=1").is(200); len(a.body) > 0 {
		t.Errorf("without the token: %s", a.body)
	}
}

func TestTwilioCallbackWithoutItsTokenIsStoredOnce(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks).unchecked()
	partition := e.topic("t")
	e.json("PUT", "/topics/t/source", `{"preset":"twilio","secrets":["token"],"publicUrl":"https://log.example/t"}`).is(201)
	for _, sid := range []string{"1", "2", "1"} {
		mac := hmac.New(sha1.New, []byte("token"))
		mac.Write([]byte("https://log.example/tSid" + sid))
		e.do("POST", "/hooks/t", "Sid="+sid, form, "X-Twilio-Signature: "+base64.StdEncoding.EncodeToString(mac.Sum(nil))).is(200)
	}
	e.holdsBytes(partition, "Sid=1", "Sid=2")
}

func TestTotalsOfWebhooks(t *testing.T) {
	t.Parallel()
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); string(body) == `"bad"` {
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	defer target.Close()

	e := newEnv(t, withWebhooks)
	e.topic("t")
	e.topic("failed")
	e.json("PUT", "/topics/t/source", sourceOf("standard")).is(201)

	for _, body := range []string{`"bad"`, `1`, `2`} {
		e.json("POST", "/hooks/t", body, signedAs("standard", body, body)...).is(200)
	}

	for range 2 {
		e.json("POST", "/hooks/t", `3`, signedAs("standard", "id", "4")...).is(401)
	}
	e.json("POST", "/hooks/typo", `3`, "Linear-Signature: 00").is(404)
	e.json("POST", "/hooks/t", `"a scanner"`).is(401)
	e.json("PUT", "/topics/t/consumers/c/push", `{"url":"`+target.URL+`","deadLetterTopic":"failed","maxAttempts":1}`).is(201)
	e.until("the push is through", func() bool { return metricValues(t, e)["oncelog_push_attempts_total"] == 3 })
	event, _ := nextEvent(t, e)
	if got := event.Totals; got.Delivered != 2 || got.Failed != 0 || got.DeadLetters != 1 || got.HooksRefused != 3 ||
		got.Refused != 0 {
		t.Errorf("%+v", got)
	}
	e.get("/metrics").mentions("oncelog_hooks_refused_total 3", `oncelog_findings_open{code="hook-refused"} 2`)
}

// floodedEnv has the least memory that a server can have, the topic b, and as many topics a0, a1, … for a stranger.
func floodedEnv(t *testing.T, topics int, maxBatchBytes int) *env {
	t.Helper()
	e := newEnv(t, withWebhooks, func(o *server.Options) {
		o.BodyMemory, o.MaxBodyBytes, o.SlowAfter = 1, 8<<20, time.Hour
	}).unchecked()
	e.topic("b")
	e.json("PUT", "/topics/b/source", sourceOf("standard")).is(201)
	for i := range topics {
		e.json("PUT", fmt.Sprint("/topics/a", i), fmt.Sprintf(`{"maxBatchBytes":%d}`, maxBatchBytes)).is(201)
		e.json("PUT", fmt.Sprint("/topics/a", i, "/source"), sourceOf("standard")).is(201)
	}
	return e
}

// takesHooksAndAppends sends small, large and compressed events to b.
func (e *env) takesHooksAndAppends(rounds int) {
	e.t.Helper()
	large := `"` + strings.Repeat("x", 500<<10) + `"`
	packed := zstded(e.t, large)
	for i := range rounds {
		e.json("POST", "/hooks/b", `{}`, signedAs("standard", fmt.Sprint("small", i), `{}`)...).is(200)
		e.json("POST", "/hooks/b", large, signedAs("standard", "large", large)...).is(200)
		e.json("POST", "/hooks/b", packed, signedAs("standard", "packed", large, "Content-Encoding: zstd")...).is(200)
		e.json("POST", "/topics/b/records", large).is(200)
	}
}

func TestBombsDoNotBlockTheHooksOfOtherTopics(t *testing.T) {
	t.Parallel()
	var unsized bytes.Buffer // a stream does not declare its size
	z, _ := zstd.NewWriter(&unsized, zstd.WithEncoderLevel(zstd.SpeedFastest))
	zeros := make([]byte, 9<<20)
	z.Write(zeros)
	z.Close()

	bombs := [][2]string{
		{"zstd", unsized.String()}, {"zstd", zstded(t, string(zeros[:8<<20]))}, {"gzip", gzipped(t, string(zeros))},
	}
	for _, limit := range testrun.Size([]int{8 << 20}, []int{1 << 20, 8 << 20}) {
		const topics = 3
		e := floodedEnv(t, topics, limit)
		var strangers, started sync.WaitGroup
		var stop atomic.Bool
		for i := range topics * len(bombs) {
			started.Add(1)
			strangers.Go(func() {
				bomb, once := bombs[i/topics], sync.OnceFunc(started.Done)
				for !stop.Load() {
					r := httptest.NewRequest(http.MethodPost, fmt.Sprint("/hooks/a", i%topics), strings.NewReader(bomb[1]))
					r.Header.Set("Content-Encoding", bomb[0])
					e.server.ServeHTTP(httptest.NewRecorder(), r)
					once()
					time.Sleep(time.Millisecond)
				}
			})
		}

		func() {
			defer strangers.Wait()
			defer stop.Store(true)
			started.Wait()
			e.takesHooksAndAppends(testrun.Size(1, 20))
		}()
	}
}

// TestBombIsUnpackedOnlyToTheTopicsLimit: the server's limit is far higher.
func TestBombIsUnpackedOnlyToTheTopicsLimit(t *testing.T) {
	t.Parallel()
	e := floodedEnv(t, 1, 1000)
	e.slowBody("a0", 10, 0) // so that no body of the topic may have more than a quarter
	for size, status := range map[int]int{1000: 200, 1001: 413, 8 << 20: 413} {
		body := strings.Repeat("1", size)
		e.json("POST", "/hooks/a0", zstded(t, body), signedAs("standard", "id", body, "Content-Encoding: zstd")...).is(status)
	}
}

// slowBody begins a request and sends a part of its body, once the server has memory for it or has refused it.
func (e *env) slowBody(topic string, length, sent int) {
	e.t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(e.url, "http://"))
	if err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "POST /hooks/%s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\nExpect: 100-continue\r\n\r\n", topic, length)
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		conn.Write(make([]byte, sent))
	}
}

func TestSlowBodiesDoNotBlockTheHooksOfOtherTopics(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ topics, connections, length, sent int }{
		{1, 120, 1 << 20, 0},
		{1, 2, 8 << 20, 2 << 20},
		{6, 450, 1 << 20, 0},
		{6, 40, 1 << 20, 100 << 10},
	} {
		e := floodedEnv(t, c.topics, 8<<20)
		for i := range c.connections {
			e.slowBody(fmt.Sprint("a", i%c.topics), c.length, c.sent)
		}
		e.until("the stranger holds three eighths and one body at most", func() bool {
			held, limit, _, _ := e.server.MemoryHeld()
			return held <= limit/8*3+int64(c.length)
		})
		e.takesHooksAndAppends(1)
		if refusals := as[openapi.Source](e.get("/topics/b/source")).Refusals; len(refusals) > 0 {
			t.Errorf("%+v: %+v", c, refusals)
		}
	}
}

func TestBodyThatIsCutOffIsARefusal(t *testing.T) {
	t.Parallel()
	e := floodedEnv(t, 1, 1000)
	e.slowBody("a0", 10, 1)
	e.server.SetSlowAfter(0)
	e.until("it is listed", func() bool {
		e.server.MakeRoom(100)
		return len(as[openapi.Source](e.get("/topics/a0/source")).Refusals) == 1
	})
}
