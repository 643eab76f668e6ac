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
	partition := e.createTopic("t")
	e.doJSON("PUT", "/topics/t/source",
		`{"preset":"token","header":"X-Pass","secrets":["sesame"],"idempotencyKeyFrom":"body:/id","keepHeaders":["x-*"]}`).
		wantStatus(201)

	e.doJSON("POST", "/hooks/t", `{"id":1}`, "X-Pass: guess").wantProblem("bad-signature")
	e.postTwice("/hooks/t", `{"id":1}`, contentTypeJSON, "X-Pass: sesame", "X-Event: push")

	stored, shown := e.get(partition+"/records"), e.get("/topics/t/source")
	stored.wantBodyContains("x-event")
	shown.wantBodyContains(`"eventIdsKeptMs":2678400000`, `"outages":[]`)
	if all := slices.Concat(stored.body, shown.body, e.logText()); bytes.Contains(all, []byte("sesame")) ||
		bytes.Contains(all, []byte("guess")) {
		t.Errorf("got %s, want no token in the records, the source or the log", all)
	}
}

func TestHookAnswersMetasHandshake(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks)
	e.createTopic("t")
	e.doJSON("PUT", "/topics/t/source",
		`{"preset":"hmac","header":"X-Hub-Signature-256","secrets":["s"],"idempotencyKeyFrom":"digest","verifyToken":"a b"}`).
		wantStatus(201)
	e = e.unchecked()
	const handshake = "/hooks/t?hub.mode=subscribe&hub.challenge=%3Cb%3E&hub.verify_token="
	if a := e.get(handshake + "a+b").wantStatus(200); string(a.body) != "<b>" ||
		!strings.HasPrefix(a.header.Get("Content-Type"), "text/plain") {
		t.Errorf("handshake = %s with headers %v, want the challenge as plain text", a.body, a.header)
	}

	e.get(handshake + "a").wantProblem("bad-signature")
	e.get(handshake).wantProblem("bad-signature")
	e.doJSON("POST", handshake+"a+b", `{}`).wantProblem("bad-signature")
	if a := e.get("/hooks/t?hub.challenge=1").wantStatus(200); len(a.body) > 0 {
		t.Errorf("without the token: body = %s, want none", a.body)
	}
}

func TestTwilioCallbackWithoutItsTokenIsStoredOnce(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks).unchecked()
	partition := e.createTopic("t")
	e.doJSON("PUT", "/topics/t/source", `{"preset":"twilio","secrets":["token"],"publicUrl":"https://log.example/t"}`).
		wantStatus(201)

	for _, sid := range []string{"1", "2", "1"} {
		mac := hmac.New(sha1.New, []byte("token"))
		mac.Write([]byte("https://log.example/tSid" + sid))
		e.do("POST", "/hooks/t", "Sid="+sid, contentTypeForm,
			"X-Twilio-Signature: "+base64.StdEncoding.EncodeToString(mac.Sum(nil))).wantStatus(200)
	}
	e.wantValues(partition, "Sid=1", "Sid=2")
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
	e.createTopic("t")
	e.createTopic("failed")
	e.doJSON("PUT", "/topics/t/source", sourceSettings("standard")).wantStatus(201)

	for _, body := range []string{`"bad"`, `1`, `2`} {
		e.doJSON("POST", "/hooks/t", body, signedHeaders("standard", body, body)...).wantStatus(200)
	}

	for range 2 {
		e.doJSON("POST", "/hooks/t", `3`, signedHeaders("standard", "id", "4")...).wantStatus(401)
	}
	e.doJSON("POST", "/hooks/typo", `3`, "Linear-Signature: 00").wantStatus(404)
	e.doJSON("POST", "/hooks/t", `"a scanner"`).wantStatus(401)
	e.doJSON("PUT", "/topics/t/consumers/c/push", `{"url":"`+target.URL+`","deadLetterTopic":"failed","maxAttempts":1}`).
		wantStatus(201)

	e.waitFor("the push has made all its attempts", func() bool { return metricValues(t, e)["oncelog_push_attempts_total"] == 3 })
	event, _ := currentSampleAndStatus(t, e)
	got := event.Totals
	if got.Delivered != 2 {
		t.Errorf("Delivered = %d, want 2", got.Delivered)
	}
	if got.Failed != 0 {
		t.Errorf("Failed = %d, want 0", got.Failed)
	}
	if got.DeadLetters != 1 {
		t.Errorf("DeadLetters = %d, want 1", got.DeadLetters)
	}
	if got.HooksRefused != 3 {
		t.Errorf("HooksRefused = %d, want 3", got.HooksRefused)
	}
	if got.Refused != 0 {
		t.Errorf("Refused = %d, want 0", got.Refused)
	}
	e.get("/metrics").wantBodyContains("oncelog_hooks_refused_total 3", `oncelog_findings_open{code="hook-refused"} 2`)
}

// floodedEnv returns a server with the least possible body memory. It has the topic b, and the topics a0, a1, … for a
// stranger to flood.
func floodedEnv(t *testing.T, topics int, maxBatchBytes int) *env {
	t.Helper()
	e := newEnv(t, withWebhooks, func(o *server.Options) {
		o.BodyMemory, o.MaxBodyBytes, o.SlowAfter = 1, 8<<20, time.Hour
	}).unchecked()
	e.createTopic("b")
	e.doJSON("PUT", "/topics/b/source", sourceSettings("standard")).wantStatus(201)
	for i := range topics {
		e.doJSON("PUT", fmt.Sprint("/topics/a", i), fmt.Sprintf(`{"maxBatchBytes":%d}`, maxBatchBytes)).wantStatus(201)
		e.doJSON("PUT", fmt.Sprint("/topics/a", i, "/source"), sourceSettings("standard")).wantStatus(201)
	}
	return e
}

// wantHooksAndAppendsAccepted sends small, large and compressed events to b, and expects each to be stored.
func (e *env) wantHooksAndAppendsAccepted(rounds int) {
	e.t.Helper()
	large := `"` + strings.Repeat("x", 500<<10) + `"`
	packed := zstdCompressed(e.t, large)
	for i := range rounds {
		e.doJSON("POST", "/hooks/b", `{}`, signedHeaders("standard", fmt.Sprint("small", i), `{}`)...).wantStatus(200)
		e.doJSON("POST", "/hooks/b", large, signedHeaders("standard", "large", large)...).wantStatus(200)
		e.doJSON("POST", "/hooks/b", packed, signedHeaders("standard", "packed", large, "Content-Encoding: zstd")...).
			wantStatus(200)
		e.doJSON("POST", "/topics/b/records", large).wantStatus(200)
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
		{"zstd", unsized.String()}, {"zstd", zstdCompressed(t, string(zeros[:8<<20]))}, {"gzip", gzipped(t, string(zeros))},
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
			e.wantHooksAndAppendsAccepted(testrun.Size(1, 20))
		}()
	}
}

// A body is decompressed only up to the topic's limit, although the server's limit is far higher.
func TestBombIsUnpackedOnlyToTheTopicsLimit(t *testing.T) {
	t.Parallel()
	e := floodedEnv(t, 1, 1000)
	e.slowBody("a0", 10, 0) // so that no body of the topic may have more than a quarter
	for size, status := range map[int]int{1000: 200, 1001: 413, 8 << 20: 413} {
		body := strings.Repeat("1", size)
		e.doJSON("POST", "/hooks/a0", zstdCompressed(t, body),
			signedHeaders("standard", "id", body, "Content-Encoding: zstd")...).wantStatus(status)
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
		e.waitFor("the stranger holds three eighths and one body at most", func() bool {
			held, limit, _, _ := e.server.MemoryHeld()
			return held <= limit/8*3+int64(c.length)
		})
		e.wantHooksAndAppendsAccepted(1)
		if refusals := decodeBody[openapi.Source](e.get("/topics/b/source")).Refusals; len(refusals) > 0 {
			t.Errorf("%+v: got refusals %+v for topic b, want none", c, refusals)
		}
	}
}

func TestBodyThatIsCutOffIsARefusal(t *testing.T) {
	t.Parallel()
	e := floodedEnv(t, 1, 1000)
	e.slowBody("a0", 10, 1)
	e.server.SetSlowAfter(0)
	e.waitFor("the refusal is listed", func() bool {
		e.server.MakeRoom(100)
		return len(decodeBody[openapi.Source](e.get("/topics/a0/source")).Refusals) == 1
	})
}
