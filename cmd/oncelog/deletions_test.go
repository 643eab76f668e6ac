package main

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestDeletionsFailBehindASignInPage(t *testing.T) {
	t.Parallel()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<p>Please sign in</p>")
	}))
	defer proxy.Close()

	for _, line := range []string{
		"topic delete t",
		"consumers delete t c",
		"push delete t c",
		"source delete t",
		"producers delete nightly",
		"producers expire 1 --topic t",
		"snapshots delete t 0 1",
	} {
		var output bytes.Buffer
		code := run(t.Context(), append(strings.Fields(line), "--url", proxy.URL), strings.NewReader(""), &output, &output)
		if code != 1 || !strings.Contains(output.String(), "check --url") {
			t.Errorf("%s: got exit code %d and %q, want 1 and the advice to check --url", line, code, &output)
		}
	}
}
