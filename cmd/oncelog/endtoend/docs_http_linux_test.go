package endtoend

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// The documented curl command sends a record again if the response is lost or the disk is full. Its output is the last
// response alone, because an error before that would break a parser.
func TestCurlRetries(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	text, err := os.ReadFile("../../../docs/http.md")
	if err != nil {
		t.Fatal(err)
	}
	command := string(regexp.MustCompile("curl --retry .*").Find(text))

	for name, output := range map[string]string{
		"pipe":      "| cat",
		"file":      "-o response && cat response",
		"discarded": "-o /dev/null",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, requests := startServerThatFailsTwice(t)
			shell := newDocShell(t)

			line := strings.Replace(command, "localhost:8080", url, 1) + " 2>errors " + output
			got := shell.run("set -o pipefail; cd " + shell.dir + "; " + line)

			want := responseAfterFailures
			if name == "discarded" {
				want = ""
			}
			if got != want || requests.Load() != 3 {
				t.Errorf("%s\nprinted %q after %d requests, want %q after 3", line, got, requests.Load(), want)
			}
		})
	}
}

const responseAfterFailures = `{"offset":1}`

// startServerThatFailsTwice starts a server that drops its first request, and refuses its second with a text.
func startServerThatFailsTwice(t *testing.T) (url string, requests *atomic.Int32) {
	t.Helper()
	requests = new(atomic.Int32)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch requests.Add(1) {
		case 1:
			panic(http.ErrAbortHandler)
		case 2:
			http.Error(w, "the disk is full", http.StatusInsufficientStorage)
		default:
			_, _ = io.WriteString(w, responseAfterFailures)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL, requests
}
