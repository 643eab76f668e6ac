package producer_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/producer"
)

func TestHostHeaderIsOnEveryRequest(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		ingress := roundTrip(func(r *http.Request) (*http.Response, error) {
			if r.Host != "log.example" {
				t.Errorf("%s %s has the host %q, want log.example", r.Method, r.URL.Path, r.Host)
			}
			return w.RoundTrip(r)
		})
		p := w.producer(producer.WithTransport(ingress), producer.WithHeader("host", "log.example"))
		defer closeProducer(t, p)

		wantOffset(t, p.Send(t.Context(), keyedRecord(0, 3)), 0, false)
		noError(t, p.Client().Ready(t.Context()))
	})
}

func TestHostHeaderFollowsOnlyRedirectsToTheSameAddress(t *testing.T) {
	t.Parallel()
	hosts := make(chan string, 1)
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/moved" {
			http.Redirect(w, r, r.Header.Get("Redirect-To"), http.StatusTemporaryRedirect)
			return
		}
		hosts <- r.Host
		_, _ = w.Write([]byte(`{"status":"ok"}`))
	})
	same, other := httptest.NewServer(handler), httptest.NewServer(handler)
	t.Cleanup(same.Close)
	t.Cleanup(other.Close)
	otherHost := other.Listener.Addr().String()

	followTo := func(location string) error {
		return newClient(t, same.URL, producer.WithHeader("Host", "log.example"),
			producer.WithHeader("Redirect-To", location), producer.WithHTTPClient(same.Client())).Ready(t.Context())
	}

	for location, want := range map[string]string{
		"/moved":                    "log.example",
		same.URL + "/moved":         "log.example",
		other.URL + "/moved":        otherHost,
		"//" + otherHost + "/moved": otherHost,
	} {
		noError(t, followTo(location))
		if got := <-hosts; got != want {
			t.Errorf("after a redirect to %s: got the host %q, want %q", location, got, want)
		}
	}

	if err := followTo("/loop"); err == nil || !strings.Contains(err.Error(), "10 redirects") {
		t.Errorf("a redirect loop: got %v, want an error that names it", err)
	}
	c := newClient(t, same.URL, producer.WithHeader("Host", "log.example"), producer.WithHeader("Redirect-To", "/moved"))
	if err := c.Ready(t.Context()); err == nil {
		t.Error("a client without WithHTTPClient has followed a redirect, want an error")
	}
}

func TestInvalidHostHeader(t *testing.T) {
	t.Parallel()
	for host, isValid := range map[string]bool{
		"log.example:8443": true, "[::1]:80": true, "": true,
		"https://log.example": false, "log.example/": false, "log example": false, "log.example\n": false,
	} {
		_, err := producer.NewClient("http://127.0.0.1", producer.WithHeader("Host", host))
		if (err == nil) != isValid {
			t.Errorf("the host %q: got %v, want valid = %t", host, err, isValid)
		}
	}
}
