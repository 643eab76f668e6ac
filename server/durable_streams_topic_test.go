package server_test

import (
	"bufio"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/storetest"
)

// These tests are about what the server's own routes may do to a Durable Stream, and the protocol to a topic.

// streamsWithClock returns a server for streams, and a function that lets time pass and expired topics go.
func streamsWithClock(t *testing.T, options ...with) (e *env, clock *storetest.Clock, pass func(time.Duration)) {
	t.Helper()
	clock = storetest.NewClock()
	st := memory.Open(memory.Options{Now: clock.Now})
	e = newEnvOver(t, st, append(options, durableStreams, func(o *server.Options) { o.Now = clock.Now })...).unchecked()
	return e, clock, func(d time.Duration) {
		clock.Add(d)
		st.Sweep()
	}
}

func TestDurableExpiryFollowsTheTopic(t *testing.T) {
	t.Parallel()
	e, clock, pass := streamsWithClock(t)
	deadline := clock.Now().Add(time.Minute).Format(time.RFC3339Nano)
	for _, name := range []string{"due", "off", "longer"} {
		e.do("PUT", "/v1/stream/"+name, "", asPlain, "Stream-Expires-At: "+deadline).is(201)
		e.json("PUT", "/topics/ds.old-"+name, // as release 0.4 has created it
			`{"expireAfterMs":60000,"label":"{\"contentType\":\"text/plain\",\"expiresAt\":\"`+deadline+`\"}"}`).is(201)
	}

	e.do("PUT", "/v1/stream/ttl", "", asPlain, "Stream-TTL: 60").is(201)
	changed := map[string]string{"off": "0", "old-off": "0", "longer": "3600000", "old-longer": "3600000", "ttl": "0"}
	for name, life := range changed {
		e.json("PATCH", "/topics/ds."+name, `{"expireAfterMs":`+life+`}`).is(200)
	}

	pass(50 * time.Second)
	for _, name := range []string{"due", "old-due"} {
		e.do("POST", "/v1/stream/"+name, "an append does not postpone the deadline", asPlain).is(204)
		expectEqual(t, deadline, e.do("HEAD", "/v1/stream/"+name, "").is(200).header.Get("Stream-Expires-At"))
	}

	pass(20 * time.Second)
	e.get("/v1/stream/due").is(404)
	e.get("/v1/stream/old-due").is(404)

	for name := range changed {
		e.get("/v1/stream/" + name).is(200)
		h := e.do("HEAD", "/v1/stream/"+name, "").is(200).header
		expectEqual(t, "", h.Get("Stream-Expires-At")+h.Get("Stream-TTL"))
	}
}

// Under a stream prefix, the topic of the longest TTL cannot get the tenth that saves most renewals.
func TestDurableReadsRestartTheLongestTTL(t *testing.T) {
	t.Parallel()
	e, _, pass := streamsWithClock(t)
	e.json("PUT", "/topics/ds.a", `{"expireAfterMs":100000,"label":"{\"contentType\":\"text/plain\",\"ttl\":100}"}`).is(201)
	pass(9 * time.Second)
	e.get("/v1/stream/a").is(200)
	pass(99 * time.Second)
	e.do("HEAD", "/v1/stream/a", "").is(200)
	pass(time.Second)
	e.do("HEAD", "/v1/stream/a", "").is(404)
}

func TestDurableStreamStaysUnderALiveReader(t *testing.T) {
	t.Parallel()
	for _, live := range []string{"sse", "long-poll"} {
		t.Run(live, func(t *testing.T) {
			t.Parallel()
			e, clock, pass := streamsWithClock(t)
			e.json("PUT", "/topics/ds.a", `{"expireAfterMs":400}`).is(201)
			done := make(chan *answer)
			go func() { done <- e.get("/v1/stream/a?offset=-1&live=" + live) }()

			for range 3 {
				pass(300 * time.Millisecond)
				e.until("the reader has renewed the topic", func() bool {
					topic, err := e.store.Topic(t.Context(), "ds.a")
					return err == nil && topic.UsedAt.Equal(clock.Now())
				})
			}

			e.do("POST", "/v1/stream/a", `"late"`, asJSON, "Stream-Closed: true").is(204)
			expectEqual(t, true, strings.Contains(string((<-done).body), "late"))
		})
	}
}

func TestDurableTypeCannotBeChanged(t *testing.T) {
	t.Parallel()
	e := newEnv(t, durableStreams).unchecked()
	const asText = `{"label":"{\"contentType\":\"text/plain\"}"}`
	e.do("PUT", "/v1/stream/a", "one", asPlain).is(201)
	e.json("PATCH", "/topics/ds.a", `{"label":"support chat"}`).is(422)
	e.json("PATCH", "/topics/ds.a", `{"label":null}`).is(422)
	e.json("PATCH", "/topics/ds.a", `{"retentionMs":60000}`).is(200)
	expectEqual(t, "one", string(e.get("/v1/stream/a").is(200).body))

	e.json("PUT", "/topics/ds.ordinary", `{}`).is(201)
	e.json("PATCH", "/topics/ds.ordinary", `{"label":"support chat"}`).is(200)
	e.json("PATCH", "/topics/ds.ordinary", asText).is(422)
	e.json("PUT", "/topics/ds.copy", asText).is(201)
	expectEqual(t, "text/plain", e.get("/v1/stream/copy").is(200).header.Get("Content-Type"))
}

func TestDurableProducerCannotEndAnOrdinaryTopic(t *testing.T) {
	t.Parallel()
	l := newLockedEnv(t, durableStreams, func(o *server.Options) {
		o.StreamPrefixes = []openapi.StreamPrefix{{Prefix: "ds.chat."}}
	})
	writer, e := l.token(t, "writer", "produce", "ds."), l.unchecked()
	e.do("PUT", "/topics/ds.orders", "", l.root).is(201)
	e.do("POST", "/v1/stream/orders", "1", asJSON, writer).is(204)
	e.do("POST", "/v1/stream/orders", "", "Stream-Closed: true", writer).is(403)
	e.do("POST", "/v1/stream/orders", "2", asJSON, "Stream-Closed: true", writer).is(403)
	e.do("DELETE", "/v1/stream/orders", "", writer).is(403)
	expectEqual(t, "[1]", string(e.get("/v1/stream/orders", l.root).is(200).body))

	e.do("PUT", "/topics/ds.chat.1", "", l.root).is(201)
	e.do("PUT", "/v1/stream/own", "", writer).is(201)
	for path, caller := range map[string]string{"orders": l.root, "chat/1": writer, "own": writer} {
		e.do("POST", "/v1/stream/"+path, "", "Stream-Closed: true", caller).is(204)
		e.do("DELETE", "/v1/stream/"+path, "", caller).is(204)
	}
}

func TestDurableTakesFullBatchesAndCountsRefusals(t *testing.T) {
	t.Parallel()
	e := newEnv(t, durableStreams, func(o *server.Options) { o.MaxBodyBytes = 2 << 20 }).unchecked()
	e.do("PUT", "/v1/stream/a", "", asPlain).is(201)
	expectEqual(t, 2<<20, as[openapi.Topic](e.get("/topics/ds.a")).MaxBatchBytes)
	e.do("POST", "/v1/stream/a", strings.Repeat("x", 1<<20+1000), asPlain).is(204)
	e.json("PATCH", "/topics/ds.a", `{"maxBatchBytes":1}`).is(200)
	e.do("POST", "/v1/stream/a", "xx", asPlain).is(413)
	expectEqual(t, true, strings.Contains(string(e.get("/metrics").body), `_total{code="too-large"} 1`))
}

// The reader keeps up with the writer, in one connection or with a new one for each append.
func TestDurableEventsJoinWhatAppendsSplit(t *testing.T) {
	t.Parallel()
	pieces := []string{"caf\xc3", "\xa9\r", "\n \xf0", "\x9f", "\x98", "\x80\r", "\n", "end\xc3"}
	for _, reconnects := range []bool{false, true} {
		e := newEnv(t, durableStreams).unchecked()
		offset := e.do("PUT", "/v1/stream/a", "", asPlain).is(201).header.Get("Stream-Next-Offset")
		var got []string

		var resp *http.Response
		var lines *bufio.Scanner
		for i, piece := range pieces {
			if resp == nil {
				var err error
				resp, err = e.client.Get(e.url + "/v1/stream/a?live=sse&offset=" + offset)
				expectEqual(t, nil, err)
				lines = bufio.NewScanner(resp.Body)
			}

			headers := []string{asPlain}
			if i == len(pieces)-1 {
				headers = append(headers, "Stream-Closed: true")
			}

			offset = e.do("POST", "/v1/stream/a", piece, headers...).is(204).header.Get("Stream-Next-Offset")
			var data []string
			for lines.Scan() && !strings.Contains(lines.Text(), offset) {
				if text, ok := strings.CutPrefix(lines.Text(), "data:"); ok && !strings.HasPrefix(text, "{") {
					data = append(data, strings.TrimPrefix(text, " "))
				}
			}

			got = append(got, strings.Join(data, "\n"))
			if reconnects || i == len(pieces)-1 {
				expectEqual(t, nil, resp.Body.Close())
				resp = nil
			}
		}
		expectEqual(t, []string{"caf", "é\n", " ", "", "", "😀\n", "", "end\xc3"}, got)
	}
}
