package endtoend

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestREADME runs the commands of the README as written and in its order. Only their
// environment is special: curl finds localhost:8080 at the port of this test, and go test only prints
// what it would do.
func TestREADME(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	text, err := os.ReadFile("../../../README.md")
	if err != nil {
		t.Fatal(err)
	}

	r := newDocShell(t)
	for _, block := range regexp.MustCompile("(?ms)^```(sh|console)\n(.*?)^```$").FindAllStringSubmatch(string(text), -1) {
		switch commands := block[2]; {
		case block[1] == "console":
			r.checkTranscript(commands)
		case strings.HasPrefix(commands, "go run "):
			r.serve(commands)
		case strings.HasPrefix(commands, "go "):
			r.run(commands, "GOFLAGS=-n -buildvcs=false")
		default:
			// Not in the project's folder, because some commands write files.
			if out := r.run("cd " + r.dir + "\n" + commands); strings.Contains(out, `"/problems/`) {
				t.Errorf("%s\nprinted %s, want no error response", commands, out)
			}
		}
	}
	r.awaitHealth(true)
}

// Each client's page shows the code of its example, which has tests of its own. .ci/install-clients installs the
// clients with the pages' commands, and runs that code against a new server.
func TestClientPagesShowTheirExamples(t *testing.T) {
	read := func(file string) string {
		text, err := os.ReadFile(filepath.Join("../../..", file))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}

	for page, example := range map[string]string{
		"docs/go.md":                           "producer/example/main.go",
		"openapi/clients/python/README.md":     "openapi/clients/python/example.py",
		"openapi/clients/typescript/README.md": "openapi/clients/typescript/example.ts",
	} {
		code := read(example)
		if filepath.Ext(example) == ".go" { // The page leaves out the package comment.
			_, code, _ = strings.Cut(code, "\n")
		}
		if !strings.Contains(read(page), code) {
			t.Errorf("%s does not have the code of %s", page, example)
		}
	}
}

// The documented curl command sends a record again if the response is lost or the disk is full.
func TestCurlRetries(t *testing.T) {
	testrun.Long(t)
	text, err := os.ReadFile("../../../docs/http.md")
	if err != nil {
		t.Fatal(err)
	}

	var requests atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch requests.Add(1) {
		case 1:
			panic(http.ErrAbortHandler)
		case 2:
			w.WriteHeader(http.StatusInsufficientStorage)
		}
	}))
	defer s.Close()

	command := regexp.MustCompile("curl --retry .*").Find(text)
	newDocShell(t).run(strings.Replace(string(command), "localhost:8080", s.URL, 1))
	if n := requests.Load(); n != 3 {
		t.Errorf("%s\nsent %d requests, want 3", command, n)
	}
}
