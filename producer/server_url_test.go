package producer_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/producer"
)

func TestErrorsDoNotQuoteTheURLsPassword(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{
		"http://anna:hunter2/hunter2@log.test":  "%2F for a slash",
		"http://anna:hunter2?hunter2@log.test":  "is not valid",
		"http://anna:hunter2#hunter2@log.test":  "is not valid",
		"http://anna:hunter2%hunter2@log.test":  "is not valid",
		"http://anna:hunter2 hunter2@log.test":  "is not valid",
		"http://anna:hunter2\nhunter2@log.test": "is not valid",
		"http://anna:hunter2@log.test:port":     "is not valid",
		"http://anna:12?hunter2@log.test":       "must not have a query",
		"http://anna:#hunter2@log.test":         "must not have a query or a fragment",
		"anna:hunter2@log.test":                 "must begin with http://",
		"http:/anna:hunter2@log.test":           "names no host",
	} {
		_, err := producer.NewClient(url)
		if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), want) {
			t.Errorf("NewClient(%q) = %v, want an error with %q and without the password", url, err, want)
		}
	}
}

func TestURLMayHaveAnEncodedPasswordOrAnAtSign(t *testing.T) {
	t.Parallel()
	seen := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		seen <- password + " " + r.URL.Path
		fmt.Fprint(w, "{}")
	}))
	t.Cleanup(server.Close)

	url := strings.Replace(server.URL, "//", "//anna:a%2Fb@", 1) + "/@team"
	_, err := newClient(t, url).Limits(t.Context())
	noError(t, err)
	if got, want := <-seen, "a/b /@team/limits"; got != want {
		t.Errorf("the server got the password and path %q, want %q", got, want)
	}
}

func TestPlainHTTPToATLSPortIsExplained(t *testing.T) {
	t.Parallel()
	const (
		fromOncelog = "This server needs TLS; use https:// instead of http://."
		fromNginx   = "<title>400 The plain HTTP request was sent to HTTPS port</title>"
	)

	for name, c := range map[string]struct {
		start      func(http.Handler) *httptest.Server
		status     int
		body       string
		wantAdvice bool
	}{
		"oncelog":                {httptest.NewServer, 400, fromOncelog, true},
		"nginx":                  {httptest.NewServer, 400, fromNginx, true},
		"another refusal":        {httptest.NewServer, 400, `<a href="https://help.test">Bad Request</a>`, false},
		"another status":         {httptest.NewServer, 502, "the HTTPS backend is down", false},
		"passed on by TLS proxy": {httptest.NewTLSServer, 400, fromOncelog, false},
	} {
		t.Run(name, func(t *testing.T) {
			server := c.start(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				http.Error(w, c.body, c.status)
			}))
			t.Cleanup(server.Close)

			_, err := newClient(t, server.URL, producer.WithHTTPClient(server.Client())).Limits(t.Context())
			wantErrorContaining(t, err, producer.CodeForeignAnswer)
			if strings.Contains(err.Error(), "use https://") != c.wantAdvice {
				t.Errorf("got %v, want advice to use https://: %t", err, c.wantAdvice)
			}
		})
	}
}
