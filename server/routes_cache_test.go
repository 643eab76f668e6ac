package server_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/go-chi/chi/v5"

	"github.com/oncelog/oncelog/web"
)

// A cache may keep a response without Cache-Control for as long as it likes. A route must therefore either forbid that,
// or have each use of the copy revalidated. Some CDNs obey only "private", so everything but a static file needs that too.
func TestNoRouteLetsACacheServeAnOutdatedResponse(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t)
	partition := l.createTopic("t")
	l.doJSON("POST", "/producers", "", l.root).wantStatus(201)
	l.doJSON("POST", partition+"/batches", `{"pid":0,"epoch":0,"baseSeq":0,"records":[{"value":1}]}`, l.root).wantStatus(200)
	l.doJSON("POST", "/topics/t/records", "2", l.root, "Idempotency-Key: k").wantStatus(200)
	l.doJSON("POST", "/topics/t/consumers/c/claim", `{"member":"m"}`, l.root).wantStatus(200)
	fill := strings.NewReplacer("{topic}", "t", "{partition}", "0", "{pid}", "0", "{offset}", "0", "{key}", "k",
		"{consumer}", "c", "{producer}", "0", "{code}", "internal", "{file}", "base.css")

	pages, err := web.Load()
	if err != nil {
		t.Fatal(err)
	}

	// Only the handlers that send an ETag may let a cache keep a copy.
	wantUncached := func(method, path string) (status int) {
		response := l.responseOf(method, path, "", l.root)
		got := response.Header.Get("Cache-Control")
		isRevalidated := strings.HasSuffix(got, "no-cache") && response.Header.Get("Etag") != ""
		if !strings.Contains(got, "no-store") && !isRevalidated {
			t.Errorf("%s %s = %d with Cache-Control %q, want no-store, or no-cache with an ETag",
				method, path, response.StatusCode, got)
		}
		if !strings.HasPrefix(got, "private, ") && !pages.Has(path) {
			t.Errorf("%s %s = %d with Cache-Control %q, want private", method, path, response.StatusCode, got)
		}
		return response.StatusCode
	}

	successes := 0
	err = chi.Walk(l.server.Routes(), func(method, pattern string, _ http.Handler, _ ...func(http.Handler) http.Handler) error {
		if method == http.MethodGet {
			wantUncached(http.MethodHead, fill.Replace(pattern))
			if wantUncached(http.MethodGet, fill.Replace(pattern)) == http.StatusOK {
				successes++
			}
		}
		return nil
	})
	if err != nil || successes < 25 {
		t.Errorf("%d routes have responded with 200 (%v), want at least 25, because errors are never cached", successes, err)
	}

	for _, path := range []string{partition + "/records?limit=1", "/nowhere", "/static/nothing.css"} {
		wantUncached(http.MethodGet, path)
	}
}

// A cache replaces the headers of its copy with those of a 304, so that response must be private too.
func TestRevalidatedResponsesArePrivate(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withDurableStreams).unchecked()
	e.do("PUT", "/v1/stream/s", "[1,2]", contentTypeJSON).wantStatus(201)

	for _, path := range []string{"/topics/ds.s", "/topics/ds.s/partitions/0/records?limit=1", "/v1/stream/s?offset=-1"} {
		first := e.get(path).wantStatus(200)
		second := e.do("GET", path, "", "If-None-Match: "+first.header.Get("Etag")).wantStatus(304)
		for status, header := range map[int]http.Header{200: first.header, 304: second.header} {
			if got := header.Get("Cache-Control"); got != "private, no-cache" {
				t.Errorf("GET %s = %d with Cache-Control %q, want private and no-cache", path, status, got)
			}
		}
	}
}

func TestEventsOfADurableStreamArePrivate(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withDurableStreams).unchecked()
	e.do("PUT", "/v1/stream/s", "[1]", contentTypeJSON).wantStatus(201)

	_, response := e.openEventStream(t.Context(), "/v1/stream/s?offset=-1&live=sse")
	expectEqual(t, "private, no-cache, no-store", response.Header.Get("Cache-Control"))
}
