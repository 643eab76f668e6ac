package endtoend

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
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
