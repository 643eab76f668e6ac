package kafka_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store/kafka"
	"github.com/oncelog/oncelog/store/stack"
)

// An httpGateway is a server in front of an engine. All of them have the same secret key.
type httpGateway struct {
	t      *testing.T
	server *server.Server
}

func newHTTPGateway(t *testing.T, engine *kafka.Store) httpGateway {
	t.Helper()
	key, err := webhook.NewKey([]byte(strings.Repeat("k", 32)))
	if err != nil {
		t.Fatal(err)
	}
	s, err := server.New(server.Options{SecretKey: key})
	if err != nil {
		t.Fatal(err)
	}

	s.Serve(stack.New(engine, stack.Options{}))
	t.Cleanup(s.Drain)
	return httpGateway{t, s}
}

// do sends a request such as "GET /limits" with a JSON body, and with headers that are given as names and values.
func (g httpGateway) do(request, body string, headers ...string) (status int, response string) {
	method, path, _ := strings.Cut(request, " ")
	r := httptest.NewRequestWithContext(g.t.Context(), method, "http://localhost"+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}

	w := httptest.NewRecorder()
	g.server.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

// want sends a request, and expects a response with this status that contains text.
func (g httpGateway) want(request, body string, status int, text string) {
	g.t.Helper()
	if got, response := g.do(request, body); got != status || !strings.Contains(response, text) {
		g.t.Errorf("%s with %s got %d %s, want %d with %q", request, body, got, response, status, text)
	}
}
