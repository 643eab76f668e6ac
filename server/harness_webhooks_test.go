package server_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/server/webhook/signature"
)

const hookSecret = "whsec_YSBzZWNyZXQgZm9yIHRoZSB0ZXN0cw=="

// withWebhooks gives a server a secret key, and lets it push to receivers on the loopback address.
func withWebhooks(o *server.Options) {
	o.SecretKey, _ = webhook.NewKey(make([]byte, 32))
	o.PushGuard.Allow = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
}

// sourceSettings returns the JSON settings of a webhook source with the given preset and hookSecret.
func sourceSettings(preset string) string {
	return fmt.Sprintf(`{"preset":%q,"secrets":[%q]}`, preset, hookSecret)
}

// signedHeaders returns more, followed by the headers with which the preset's sender signs body.
func signedHeaders(preset, id, body string, more ...string) []string {
	sender, err := signature.NewSigner(preset, []string{hookSecret})
	if err != nil {
		panic(err)
	}
	h := http.Header{}
	sender.Sign(h, id, []byte(body), time.Now())
	for name := range h {
		more = append(more, name+": "+h.Get(name))
	}
	return more
}

const hookToken = "X-Pass: sesame"

// putTokenSource gives the topic t a webhook source that accepts hookToken. fields are further JSON fields of its
// settings.
func (e *env) putTokenSource(fields string) {
	e.t.Helper()
	settings := `{"preset":"token","header":"X-Pass","secrets":["sesame"],` + fields + `}`
	if a := e.doJSON("PUT", "/topics/t/source", settings); a.status/100 != 2 {
		e.t.Fatalf("PUT source: status = %d, want success: %s", a.status, a.body)
	}
}

const (
	shopPath            = "/topics/t/consumers/shop"
	shopResendPath      = shopPath + "/push/resend"
	shopDeadLettersPath = shopPath + "/dead-letters"
)

// startFailingTarget starts a push target that responds with 500 until fixed is set, and returns the settings of a
// push to it.
func startFailingTarget(t *testing.T) (settings string, fixed *atomic.Bool) {
	t.Helper()
	fixed = new(atomic.Bool)
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !fixed.Load() {
			w.WriteHeader(http.StatusInternalServerError)
			io.WriteString(w, "<b>no such customer</b>") //nolint:errcheck // the test reads it
		}
	}))
	t.Cleanup(target.Close)
	return `{"url":"` + target.URL + `","deadLetterTopic":"dead","maxAttempts":1}`, fixed
}

// waitForDeadLetters waits until the consumer shop has the given number of open dead letters, and returns their
// list.
func waitForDeadLetters(t *testing.T, e *env, open int, headers ...string) openapi.DeadLetterList {
	t.Helper()
	var list openapi.DeadLetterList
	reached := poll(time.Minute, 5*time.Millisecond, func() bool {
		list = decodeBody[openapi.DeadLetterList](e.get(shopDeadLettersPath, headers...).wantStatus(200))
		return list.Open == open
	})
	if !reached {
		t.Fatalf("got %d open dead letters, want %d: %+v", list.Open, open, list)
	}
	return list
}

const pushPath = "/topics/t/consumers/c/push"

// startVerifyingTarget starts a push target. For each request it reports the path, whether the signature is valid,
// and the headers Authorization and X-Shop.
func startVerifyingTarget(t *testing.T) (url string, got <-chan string) {
	t.Helper()
	scheme, err := signature.New("standard", signature.Options{}, []string{hookSecret})
	if err != nil {
		t.Fatal(err)
	}

	requests := make(chan string, 10)
	target := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		signed := scheme.Verify(&signature.Request{Header: r.Header, Body: body}, time.Now()) == nil
		requests <- fmt.Sprint(r.URL.Path, " ", signed, r.Header["Authorization"], r.Header["X-Shop"])
	}))
	t.Cleanup(target.Close)
	return target.URL, requests
}

// withoutProgress returns p without the fields that change as the push makes progress.
func withoutProgress(p openapi.Push) openapi.Push {
	p.Partitions, p.Attempts, p.Limit = nil, nil, 0
	return p
}
