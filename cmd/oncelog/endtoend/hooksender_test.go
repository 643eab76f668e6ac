package endtoend

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/signature"
)

var hookSecrets = []string{"whsec_YSBzZWNyZXQgZm9yIHRoZSB0ZXN0cw=="}

func (g *serverProcess) putSource(topic string, s openapi.SourceSettings) {
	g.tb.Helper()
	if _, err := g.client.PutSource(context.Background(), topic, openapi.SourceRequest{SourceSettings: s, Secrets: hookSecrets}); err != nil {
		g.tb.Fatal(err)
	}
}

func (g *serverProcess) putPush(topic, consumer string, p openapi.PushRequest) {
	g.tb.Helper()
	p.Secrets = hookSecrets
	if _, err := g.client.PutPush(context.Background(), topic, consumer, p); err != nil {
		g.tb.Fatal(err)
	}
}

// hookSender sends signed webhooks over connections that it keeps.
type hookSender struct {
	tb     testing.TB
	scheme *signature.Scheme
	client *http.Client
}

func newHookSender(tb testing.TB, preset string) *hookSender {
	tb.Helper()
	scheme, err := signature.NewSigner(preset, hookSecrets)
	if err != nil {
		tb.Fatal(err)
	}
	s := &hookSender{tb, scheme, &http.Client{Timeout: startTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
	tb.Cleanup(s.client.CloseIdleConnections)
	return s
}

// post sends JSON that is signed at a time. The id is also its Idempotency-Key, so the URL may be that of …/records.
func (s *hookSender) post(url, id, body string, at time.Time) (status int, answer string, err error) {
	r, err := http.NewRequest(http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	r.Header = http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {id}}
	s.scheme.Sign(r.Header, id, []byte(body), at)
	resp, err := s.client.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

func (s *hookSender) expect(want int, url, id, body string, at time.Time) {
	s.tb.Helper()
	if status, answer, err := s.post(url, id, body, at); status != want || err != nil {
		s.tb.Fatalf("%s: got %d, want %d: %s %v", id, status, want, answer, err)
	}
}
