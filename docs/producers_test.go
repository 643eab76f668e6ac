package docs_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// A script that followed the rule for retries to the letter would repeat such a request forever.
func TestRuleForRetriesExceptsTheErrorsThatNeedMore(t *testing.T) {
	page := read(t, "producers.md")
	rule := regexp.MustCompile(`(?m)^\d\. \*\*Retry with exactly the same request.*`).FindString(page)
	_, table, _ := strings.Cut(page, "These errors need more than a retry")
	table, _, _ = strings.Cut(table, "\n#")

	exceptions := 0
	for _, problem := range openapi.ProblemTypes() {
		code := "`" + problem.Code + "`"
		if !problem.Retryable || !strings.Contains(table, code) {
			continue
		}

		exceptions++
		if !strings.Contains(rule, code) {
			t.Errorf("the rule is %q, want an exception for %s", rule, code)
		}
	}
	if exceptions == 0 {
		t.Error("the table has no retryable error, want at least out-of-order-sequence")
	}
}
