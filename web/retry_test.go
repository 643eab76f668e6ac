package web_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestRetryLinesAreTheTestedOnes compares the lines that retry a worker's dead letters on the page
// with those in the clients' READMEs, which the clients' tests run.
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
}
