package status

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestFindingQuotesItsCommonestReason(t *testing.T) {
	t.Parallel()
	var incidents Incidents
	now := time.Now()
	refuse := func(reason string) {
		incidents.Note(now, Incident{
			Code: "malformed-request", Urgent: time.Hour, Reason: reason, Quote: quoteAnswerInAdvice,
			Sentence: func(string, int64) string { return "Refused." },
		})
	}
	wantAdvice := func(want string) {
		t.Helper()
		f := incidents.Findings(now)[0]
		if f.Advice != want {
			t.Errorf("the advice is %q, want %q", f.Advice, want)
		}
		if _, detail, _ := strings.Cut(want, "said: "); f.QuotedDetail != detail {
			t.Errorf("the quoted detail is %q, want %q", f.QuotedDetail, detail)
		}
	}

	for _, age := range []string{"59s", "1m0s", "1h2m3s"} {
		refuse(fmt.Sprintf("it is %s old", age))
	}
	wantAdvice(" The last answer said: it is 1h2m3s old")

	for i := range 2 * maxReasonsPerSeries {
		refuse("unknown field " + strings.Repeat("x", i))
	}
	wantAdvice(" The commonest answer (3 of 35) said: it is 1h2m3s old")

	for range 4 {
		refuse("it is empty")
	}
	wantAdvice(" The commonest answer (4 of 39) said: it is empty")
}
