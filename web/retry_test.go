package web_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestRetryLinesAreTheTestedOnes compares the lines that retry a worker's dead letters on the page
// with those in the manual and the clients' READMEs, which other tests run.
func TestRetryLinesAreTheTestedOnes(t *testing.T) {
	read := func(file string) string {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}

	page := strings.NewReplacer("\\`", "`", `\$`, "$").Replace(read("static/status/retry.js"))
	example := regexp.MustCompile("(?s)## Retry dead letters\n.*?\n((?:const )?letters = .*?)\n```")
	for _, client := range []string{"python", "typescript"} {
		found := example.FindStringSubmatch(read("../openapi/clients/" + client + "/README.md"))
		if found == nil {
			t.Fatalf("the README for %s has no such example", client)
		}
		if !strings.Contains(page, "`"+found[1]+"`") {
			t.Errorf("retry.js lacks these lines:\n%s", found[1])
		}
	}

	blocks := regexp.MustCompile("(?s)```(?:go|python|ts)\n(.*?)\n```").FindAllStringSubmatch(read("../docs/dead-letters.md"), -1)
	if len(blocks) != 4 {
		t.Fatalf("dead-letters.md has %d examples, want the Go script and one for transforms in each language", len(blocks))
	}
	for _, block := range blocks {
		if !strings.Contains(page, "`"+block[1]+"`") {
			t.Errorf("retry.js lacks these lines:\n%s", block[1])
		}
	}
}
