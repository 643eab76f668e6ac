package producer_test

import (
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// Each request has the token that is in the file. If the file has none, the last token that was read is used.
func TestTokenFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	var got string
	transport := roundTrip(func(r *http.Request) (*http.Response, error) {
		got = r.Header.Get("Authorization")
		return nil, http.ErrServerClosed
	})
	c, err := producer.NewClient("http://127.0.0.1:1", producer.WithTokenFile(file), producer.WithTransport(transport))
	if err != nil {
		t.Fatal(err)
	}

	wantHeader := func(want string) {
		t.Helper()
		got = "nothing was sent"
		_, err := c.Limits(t.Context())
		if got != want {
			t.Errorf("sent %q, want %q (%v)", got, want, err)
		}
	}

	wantHeader("nothing was sent") // there is no file
	write("\n")
	wantHeader("nothing was sent")
	write("first\n")
	wantHeader("Bearer first")
	write("second")
	wantHeader("Bearer second")
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}

	wantHeader("Bearer second")
	write("third")
	wantHeader("Bearer third")
}

// If the old token is revoked during a read, the reader continues with the new one.
func TestTokenIsReplacedWhileAReaderWaits(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	write := func(token string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	write("old")
	var sent []string
	transport := roundTrip(func(r *http.Request) (*http.Response, error) {
		sent = append(sent, r.Header.Get("Authorization"))
		write("new")
		return &http.Response{
			StatusCode: http.StatusUnauthorized, Header: http.Header{"Content-Type": {openapi.ProblemContentType}},
			Body: io.NopCloser(strings.NewReader(`{"code":"unauthenticated","outcome":"not-applied"}`)),
		}, nil
	})
	c, err := producer.NewClient("http://127.0.0.1:1", producer.WithTokenFile(file), producer.WithTransport(transport))
	if err != nil {
		t.Fatal(err)
	}

	for _, err := range c.Read(t.Context(), "t", 0, producer.Read{}) {
		if !errors.Is(err, producer.CodeUnauthenticated) {
			t.Errorf("got %v, want %v", err, producer.CodeUnauthenticated)
		}
	}

	if want := []string{"Bearer old", "Bearer new"}; !slices.Equal(sent, want) {
		t.Errorf("sent %q, want %q", sent, want)
	}
}
