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

// withWebhooks gives a server a secret key, and lets it push to the tests' own receivers.
func withWebhooks(o *server.Options) {
	o.SecretKey, _ = webhook.NewKey(make([]byte, 32))
	o.PushGuard.Allow = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
}

func sourceOf(preset string) string {
	return fmt.Sprintf(`{"preset":%q,"secrets":[%q]}`, preset, hookSecret)
}

// signedAs returns the headers with which a sender signs a body.
func signedAs(preset, id, body string, more ...string) []string {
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

// tokenSource gives the topic t a source that accepts hookToken, with more members.
func (e *env) tokenSource(members string) {
	e.t.Helper()
	if a := e.json("PUT", "/topics/t/source", `{"preset":"token","header":"X-Pass","secrets":["sesame"],`+members+`}`); a.status/100 != 2 {
		e.t.Fatalf("%s", a.body)
	}
}

const (
	shop       = "/topics/t/consumers/shop"
	shopResend = shop + "/push/resend"
	shopLetter = shop + "/dead-letters"
)

// brokenShop starts a target that answers 500 until it is mended, and returns the settings of a push to it.
func brokenShop(t *testing.T) (settings string, mended *atomic.Bool) {
	t.Helper()
	mended = new(atomic.Bool)
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !mended.Load() {
			w.WriteHeader(http.StatusInternalServerError)
			io.WriteString(w, "<b>no such customer</b>") //nolint:errcheck // the test reads it
		}
	}))
	t.Cleanup(target.Close)
	return `{"url":"` + target.URL + `","deadLetterTopic":"dead","maxAttempts":1}`, mended
}

func awaitLetters(t *testing.T, e *env, open int, headers ...string) openapi.DeadLetterList {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		list := as[openapi.DeadLetterList](e.get(shopLetter, headers...).is(200))
		if list.Open == open {
			return list
		}
		if time.Now().After(deadline) {
			t.Fatalf("%+v, want %d open letters", list, open)
		}
	}
}

const updatedPush = "/topics/t/consumers/c/push"

// signedTarget is a receiver that tells of each request its path, whether it is signed, and two headers.
func signedTarget(t *testing.T) (url string, got <-chan string) {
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

// settingsOf leaves out what a push's progress decides.
func settingsOf(p openapi.Push) openapi.Push {
	p.Partitions, p.Attempts, p.Limit = nil, nil, 0
	return p
}
