package server_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// After a 301 or 302, the client repeats its POST as a GET. A 200 would tell it that its record is stored.
func TestRedirectedAppendIsRefused(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	partition := e.createTopic("t")
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, e.url+r.RequestURI, http.StatusMovedPermanently)
	}))
	defer proxy.Close()
	redirected := e.unchecked()
	redirected.url, redirected.client = proxy.URL, proxy.Client()

	const records = "/topics/t/records"
	for _, c := range []struct{ path, header string }{
		{records, "Idempotency-Key: a"},
		{records + "?key=anna", "X-Idempotency-Key: a"},
		{records + "?idempotencyKeyFrom=digest", "Idempotency-Key: a"},
		{records + "?idempotencyKeyFrom=header:x-id", "X-Id: a"},
		{partition + "/batches", "Idempotency-Key: a"},
		{partition + "/batches", "Producer-Seq: 0"},
	} {
		redirected.doJSON("POST", c.path, "1", c.header).wantProblemDetail("method-not-allowed", "after a redirect")
		e.do("HEAD", c.path, "", c.header).wantStatus(200)
		e.get(c.path).wantStatus(200)
	}
}

func TestReadWithEmptyAppendHeadersIsServed(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.createTopic("t")

	e.get("/topics/t/records", "Idempotency-Key: ", "Producer-Seq: ").wantStatus(200)
}

// Python's HTTPHandler puts each line into the query of a GET.
func TestRecordInTheQueryOfAGETIsRefused(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.createTopic("t")
	const url = "/topics/t/records?idempotencyKeyFrom=digest"

	e.get(url+"&name=shop&msg=paid").wantProblemDetail("method-not-allowed", "method to POST")

	// These requests only test the URL.
	e.do("HEAD", url+"&msg=paid", "").wantStatus(200)
	e.get(url + "&missingKey=store&key=anna&").wantStatus(200)
	e.get(url+"&idempotencyKeyFrom=header:X-Sender", "X-Sender: shop").wantStatus(200)
}
