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

// TestTokenFile: each request has the token that is in the file, and the last one that could be
// read when it has none.
func TestTokenFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	var got string
	c, err := producer.NewClient("http://127.0.0.1:1", producer.WithTokenFile(file), producer.WithTransport(roundTrip(func(r *http.Request) (*http.Response, error) {
		got = r.Header.Get("Authorization")
		return nil, http.ErrServerClosed
	})))
	if err != nil {
		t.Fatal(err)
	}

	ask := func(want string) {
		t.Helper()
		got = "nothing was sent"
		_, err := c.Limits(t.Context())
		if got != want {
			t.Errorf("sent %q, want %q (%v)", got, want, err)
		}
	}

	ask("nothing was sent") // there is no file
	write("\n")
	ask("nothing was sent")
	write("first\n")
	ask("Bearer first")
	write("second")
	ask("Bearer second")
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}

	ask("Bearer second")
	write("third")
	ask("Bearer third")
}

// TestTokenIsReplacedWhileAReaderWaits: the old token may be revoked, and the reader goes on with the new one.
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
	c, err := producer.NewClient("http://127.0.0.1:1", producer.WithTokenFile(file), producer.WithTransport(roundTrip(func(r *http.Request) (*http.Response, error) {
		sent = append(sent, r.Header.Get("Authorization"))
		write("new")
		return &http.Response{
			StatusCode: http.StatusUnauthorized, Header: http.Header{"Content-Type": {openapi.ProblemContentType}},
			Body: io.NopCloser(strings.NewReader(`{"code":"unauthenticated","outcome":"not-applied"}`)),
		}, nil
	})))
	if err != nil {
		t.Fatal(err)
	}

	for _, err := range c.Read(t.Context(), "t", 0, producer.Read{}) {
		if !errors.Is(err, producer.CodeUnauthenticated) {
			t.Error(err)
		}
	}

	if want := []string{"Bearer old", "Bearer new"}; !slices.Equal(sent, want) {
		t.Errorf("sent %q, want %q", sent, want)
	}
}
