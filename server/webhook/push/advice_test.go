package push

import (
	"strings"
	"testing"
)

func TestAdviceNamesADeadLetterTopicOnlyIfItWouldHelp(t *testing.T) {
	t.Parallel()
	for last, helps := range map[Attempt]bool{
		{Status: 500}: true, {Status: 422}: true,
		{failureClassification: failureClassification{noResponseCause: causeTimeout}}: true,
		{Status: 503}: false, {Status: 401}: false, {Error: "dial: connection refused"}: false,
	} {
		if advice := (&Failure{Last: last}).Advice(); strings.Contains(advice, "dead-letter") != helps {
			t.Errorf("after %+v, the advice is %q, want it to name a dead-letter topic: %t", last, advice, helps)
		}
	}
}
