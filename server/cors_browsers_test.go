package server_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
)

// TestEveryIDHasData: Firefox and npm's eventsource drop an id that comes without.
func TestEveryIDHasData(t *testing.T) {
	t.Parallel()
	e := newEnv(t, func(o *server.Options) { o.Heartbeat = 5 * time.Millisecond })
	p := e.createTopic("t")
	for _, path := range []string{p + "/records?offset=latest", "/topics/t/records?from=latest"} {
		next, _ := e.openEventStream(t.Context(), path)
		var last sseEvent
		for range 3 {
			var err error
			if last, err = next(); err != nil || last.id == "" || last.data == "" {
				t.Fatalf("%s: %+v, %v", path, last, err)
			}
		}
		if last.name != "position" || last.data != `{"cursor":"`+last.id+`"}` {
			t.Errorf("%s: a heartbeat is %+v", path, last)
		}

		e.doJSON("POST", "/topics/t/records", `"missed"`).wantStatus(200)
		next, _ = e.openEventStream(t.Context(), path, "Last-Event-ID: "+last.id)
		if ev := nextRecordEvent(t, next); !strings.Contains(ev.data, "missed") {
			t.Errorf("%s resumes with %s", path, ev.data)
		}

		bare, _, _ := strings.Cut(path, "?")
		if body := e.get(bare + "?cursor=" + last.id).wantStatus(200).body; !strings.Contains(string(body), "missed") {
			t.Errorf("%s: the cursor reads %s", path, body)
		}
	}
}

func TestAnswersBelowAPrefix(t *testing.T) {
	t.Parallel()
	for field, prefix := range map[string]string{"/log/": "/log", "//other.example": ""} {
		e, header := newEnv(t), "X-Forwarded-Prefix: "+field
		if got := e.do("PUT", "/topics/t", "", header).wantStatus(201).header.Get("Location"); got != prefix+"/topics/t" {
			t.Errorf("%s: the topic is at %s", field, got)
		}
		if got := e.do("POST", "/producers", "", header).wantStatus(201).header.Get("Location"); got != prefix+"/producers/0" {
			t.Errorf("%s: the producer is at %s", field, got)
		}
		p := decodeBody[openapi.Problem](e.unchecked().get("/topics/u", header).wantStatus(404))
		if p.Type != prefix+"/problems/unknown-topic" || p.Instance != prefix+"/topics/u" {
			t.Errorf("%s: type %s, instance %s", field, p.Type, p.Instance)
		}
	}
}

func TestOneFieldForEachChallenge(t *testing.T) {
	t.Parallel()
	got := newAuthEnv(t).doJSON("POST", "/topics/t/records", "1").wantStatus(401).header.Values("WWW-Authenticate")
	if !slices.Equal(got, []string{`Basic realm="oncelog"`, `Bearer realm="oncelog"`}) {
		t.Errorf("%q", got)
	}
}

func TestOriginsMayReadAndWriteAlike(t *testing.T) {
	t.Parallel()
	e := newEnv(t, func(o *server.Options) {
		o.CORSOrigins = []string{"https://*.shop.example", "http://localhost:*", "https://Friend.example"}
	})

	e.createTopic("t")
	for origin, allowed := range map[string]bool{
		"https://www.shop.example": true, "http://localhost:3000": true, "https://friend.example": true,
		"https://shop.example": false, "https://myshop.example": false, "http://www.shop.example": false,
		"https://www.shop.example.org": false, "https://friend.example.org": false, "null": false,
	} {
		asked := e.unchecked().do("OPTIONS", "/topics/t/records", "", "Origin: "+origin,
			"Access-Control-Request-Method: POST", "Access-Control-Request-Headers: baggage,traceparent,tracestate")
		wrote := e.doJSON("POST", "/topics/t/records", "1", "Origin: "+origin, "Sec-Fetch-Site: cross-site")
		if (asked.header.Get("Access-Control-Allow-Origin") == origin) != allowed || (wrote.status == 200) != allowed {
			t.Errorf("%s: preflight %v, write %d", origin, asked.header, wrote.status)
		}
	}
}

func TestAllowedOriginsMaySendAnyHeaderButNoCredentials(t *testing.T) {
	t.Parallel()
	const friend, headers = "https://friend.example", "authorization,cache-control,sentry-trace,x-event-id"
	for _, allowed := range []string{friend, "*"} {
		e := newEnv(t, func(o *server.Options) { o.CORSOrigins = []string{allowed} }).unchecked()
		preflight := e.do("OPTIONS", "/topics/t/records", "", "Origin: "+friend, "Access-Control-Request-Method: POST",
			"Access-Control-Request-Headers: "+headers)

		// The headers must be listed by name, because a browser does not take "*" to include Authorization.
		if got := preflight.header.Get("Access-Control-Allow-Headers"); !strings.EqualFold(strings.ReplaceAll(got, " ", ""),
			headers) {
			t.Errorf("%s: the preflight allows %q", allowed, got)
		}

		for _, response := range []*response{preflight, e.get("/topics", "Origin: "+friend)} {
			if response.header.Get("Access-Control-Allow-Credentials") != "" {
				t.Errorf("%s: credentials are allowed: %v", allowed, response.header)
			}
		}
	}
}

func TestIfNoneMatchOnChanges(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	statuses := make([]int, 8)
	var all sync.WaitGroup
	for i := range statuses {
		all.Go(func() { statuses[i] = e.do("PUT", "/topics/t", "", "If-None-Match: *").status })
	}

	all.Wait()
	if slices.Sort(statuses); !slices.Equal(statuses, []int{201, 412, 412, 412, 412, 412, 412, 412}) {
		t.Errorf("eight requests create one topic: %v", statuses)
	}

	tag := e.do("PUT", "/topics/t", "", `If-None-Match: "other"`).wantStatus(200).header.Get("Etag")
	e.doJSON("PATCH", "/topics/t", `{"partitions":2}`, "If-None-Match: W/"+tag).wantProblem("version-mismatch")
	e.do("DELETE", "/topics/t", "", "If-None-Match: *").wantProblem("version-mismatch")
	if got := e.get("/topics/t").wantStatus(200).header.Get("Etag"); got != tag {
		t.Errorf("the topic went from %s to %s", tag, got)
	}
}
