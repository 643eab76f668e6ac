package server_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/oncelog/oncelog/server"
)

// Neither the log nor a trace may contain a ticket or a search text, wherever a page puts them in a URL by mistake.
func TestMistypedURLsRevealNothing(t *testing.T) {
	t.Parallel()
	spans := tracetest.NewSpanRecorder()
	l := newAuthEnv(t, func(o *server.Options) {
		o.SuccessLines, o.DurableStreams = -1, true
		o.Traces = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	})
	l.createTopic("t")
	issued := l.doJSON(http.MethodPost, "/tickets", `{"path":"/topics/t/records"}`, l.root)
	ticket := decodeBody[map[string]any](issued)["ticket"].(string)
	const person = "annabelle"
	outsider := l.token(t, "outsider", "consume", "other.")

	e, sent := l.unchecked(), 0
	e.client = &http.Client{Transport: &http.Transport{}} // it keeps its connection
	defer e.client.CloseIdleConnections()

	get := func(url string, headers ...string) {
		e.get(url, append(headers, "X-Request-Id: mistyped")...)
		sent++
	}

	for _, path := range []string{"/topics/t/records", "/topics/t", "/v1/stream/t", "/hooks/t"} {
		for _, mark := range []string{
			"&", "%3F", "%253F", ";", "/", "", "%20", "??", "?limit=1?", "?limit=1;", "?limit=1%26", "?limit=x&",
		} {
			for _, param := range []string{"ticket=" + ticket, "ticket%3D" + ticket, "contains=" + person, "where=key=" + person} {
				for _, headers := range [][]string{nil, {l.root}, {outsider}} {
					get(path+mark+param, headers...)
				}
			}
		}
	}

	get("/topics/t/records/" + ticket)
	get("/topics/t/records?"+ticket, l.root)
	get("/topics/t/records?contains=50%"+person, l.root)
	get("/topics/t/records?contains=ben&"+person, l.root)

	for _, keys := range []string{"/topics/t/keys/", "/topics/t/source/keys/"} {
		for _, key := range []string{person, person + "/", person + "/17", "orders/" + person} {
			get(keys+key, l.root)
			get(keys + key)
		}
	}

	e.waitFor("all requests are logged", func() bool { return strings.Count(string(l.logText()), `"mistyped"`) == sent })
	e.waitFor("all spans have ended", func() bool { return len(spans.Ended()) == len(spans.Started()) })

	lines := strings.Split(string(l.logText()), "\n")
	for _, span := range spans.Ended() {
		line := fmt.Sprint(span.Name(), span.Status(), span.Events())
		for _, a := range span.Attributes() {
			line += " " + a.Value.AsString()
		}
		lines = append(lines, line)
	}

	for _, line := range lines {
		if strings.Contains(line, ticket) || strings.Contains(line, person) {
			t.Fatalf("got a log line or span with the ticket or the search text: %s", line)
		}
	}
}

func TestLogShowsWhatIsSafeOfAURL(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	long := "/topics/" + strings.Repeat("t", 100)

	e.get(long)
	e.get("/topics/t/records&ticket=x")
	e.get("/topics/keys/records")
	e.doJSON(http.MethodPut, "/topics/t", `{"partitons":1}`)

	for _, want := range []string{
		`"path":"` + long + `"`, `"path":"/topics/t/records…"`, `"path":"/topics/keys/records"`, "partitons",
	} {
		e.waitFor("the log has "+want, func() bool { return strings.Contains(string(e.logText()), want) })
	}
}
