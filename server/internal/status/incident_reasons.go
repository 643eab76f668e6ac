package status

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"github.com/oncelog/oncelog/openapi"
)

// maxReasonsPerSeries limits the reasons that one finding counts. A further one replaces the rarest.
const maxReasonsPerSeries = 16

// measurement matches the numbers and durations in a reason, such as a body's size or a signature's age. They differ
// between requests that are refused for the same cause.
var measurement = regexp.MustCompile(`(\d[\d.,]*[hms]*)+`)

type reasonCount struct {
	key   string // the text without its measurements
	text  string // of the latest refusal
	times int64
}

// reasonCounts counts the reasons for which the requests of one finding were refused. The most recent reason is first.
type reasonCounts []reasonCount

func (c *reasonCounts) add(text string) {
	added := reasonCount{key: measurement.ReplaceAllLiteralString(text, "0"), text: text, times: 1}
	if at := slices.IndexFunc(*c, func(r reasonCount) bool { return r.key == added.key }); at >= 0 {
		added.times += (*c)[at].times
		*c = slices.Delete(*c, at, at+1)
	}

	if len(*c) == maxReasonsPerSeries {
		// Of equally rare reasons, the oldest goes, so that a new one has time to be repeated.
		rarest := 0
		for i, r := range *c {
			if r.times <= (*c)[rarest].times {
				rarest = i
			}
		}
		*c = slices.Delete(*c, rarest, rarest+1)
	}
	*c = slices.Insert(*c, 0, added)
}

// commonest returns the most recent of the commonest reasons. There must be at least one.
func (c *reasonCounts) commonest() reasonCount {
	return slices.MaxFunc(*c, func(a, b reasonCount) int { return cmp.Compare(a.times, b.times) })
}

// quoteAnswerInAdvice is an [Incident.Quote].
func quoteAnswerInAdvice(f *openapi.Finding, answer string, times int64) {
	f.QuotedDetail = answer
	if times == f.Times {
		f.Advice += " The last answer said: " + answer
		return
	}
	f.Advice += fmt.Sprintf(" The commonest answer (%s of %s) said: %s", Grouped(times), Grouped(f.Times), answer)
}
