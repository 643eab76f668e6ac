package diagnosis

import (
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

func atSecond(n int64) time.Time { return time.Unix(1_800_000_000+n, 0) }

func keys(all ...Key) func() []Key { return func() []Key { return all } }

// failingPush returns a push whose record of cus_7 has failed from second 10 to 20, while the target accepted others
// until second 15.
func failingPush(status int, counts bool) Push {
	last := Failure{At: atSecond(20), Status: status, Result: "the result", Counts: counts}
	return Push{
		Topic: "t", Consumer: "c", Concurrency: 16, Limit: 16, LastAccepted: atSecond(15), LastFailure: last, Failing: 1,
		FailedSince:    1,
		Record:         &Record{Offset: 7, Key: "cus_7", Times: 3, Since: atSecond(10), Last: last},
		BusiestFailing: keys(Key{"cus_7", 40}), Busiest: keys(Key{"cus_7", 40}),
	}
}

// The diagnosis says why a push is blocked, and advises skipping a record only if it will not become a dead letter.
func TestDiagnose(t *testing.T) {
	t.Parallel()
	const skip = "seek t c --partition 0 --to 8. That leaves no copy"
	nothingSince := func(p *Push) { p.LastAccepted = atSecond(5) }
	many := func(p *Push) { p.Failing, p.FailedSince = 16, 16 }
	letters := func(p *Push) { p.MaxAttempts, p.Record.WillDeadLetter = 8, p.Record.Last.Counts }
	serial := func(p *Push) { p.Concurrency, p.Limit = 1, 1 }
	healthy := func(p *Push) { p.Record, p.Failing, p.FailedSince = nil, 0, 0 }
	starved := func(p *Push) { p.Starved = true }
	closed := func(p *Push) { p.LastFailure.WasClosed, p.Record.Last.WasClosed = true, true }
	gaveUp := func(p *Push) { p.GaveUpOnClosed, p.Record.WillDeadLetter = true, false }

	full := func(p *Push) { p.Full = &Window{Records: 10_000, Busiest: keys(Key{"big", 9_990})} }
	type changes = []func(*Push)
	for _, c := range []struct {
		name            string
		push            Push
		changes         changes
		cause           string
		includes, omits string // texts, separated by |
	}{
		{
			"one customer", failingPush(404, true), nil, openapi.CauseKeysFail,
			`"cus_7" (40 waiting)|only later records|--dead-letter-topic|` + skip, "",
		},
		{
			"a name with a hyphen", failingPush(404, true),
			changes{func(p *Push) { p.Consumer = "-c" }},
			openapi.CauseKeysFail, "--to 8 -- t -c.|resume -- t -c ", "",
		},
		{
			"one customer, with letters", failingPush(404, true),
			changes{letters},
			openapi.CauseKeysFail,
			"after 8 such failures", "seek",
		},
		{
			"one customer's closed connections, after a dead letter", failingPush(0, true),
			changes{letters, closed, gaveUp},
			openapi.CauseKeysFail, "counting has stopped|" + skip, "becomes a dead letter",
		},
		{
			"all connections are closed", failingPush(0, true),
			changes{nothingSince, many, letters, closed},
			openapi.CauseTargetFails, "The first record that fails 8 times", "each record",
		},
		{
			"all connections are closed, after a dead letter", failingPush(0, true),
			changes{nothingSince, many, letters, closed, gaveUp},
			openapi.CauseTargetFails, "counting has stopped", "becomes a dead letter",
		},
		{
			"one customer's 429 makes no letter", failingPush(429, false),
			changes{letters},
			openapi.CauseKeysFail,
			"never puts a record aside|" + skip, "",
		},
		{
			"a seek would skip an open record", failingPush(404, true), changes{func(p *Push) {
				p.Record.HasEarlierUndelivered = true
			}}, openapi.CauseKeysFail, "", "seek",
		},
		{"many customers on a quiet day", failingPush(500, true), changes{many}, openapi.CauseKeysFail, "16 records|cus_7", ""},
		{
			"one customer's letters, one after the other", failingPush(500, true), changes{
				nothingSince, func(p *Push) { p.FailedSince, p.CircuitBreakerOpen = 12, true },
			}, openapi.CauseKeysFail, "cus_7", "",
		},
		{
			"down, beside a failing customer", failingPush(0, false),
			changes{letters},
			openapi.CauseTargetFails,
			"accepted nothing", "cus_7|seek|same key|dead letter",
		},
		{
			"500 for all", failingPush(500, true),
			changes{many, nothingSince, letters},
			openapi.CauseTargetFails,
			"becomes a dead letter|push pause t c", "cus_7|seek",
		},
		{
			"500 for all, beside a failing customer", failingPush(500, true),
			changes{many, func(p *Push) { p.CircuitBreakerOpen = true }},
			openapi.CauseTargetFails,
			"one a second", "cus_7|seek",
		},
		{"503 at concurrency 1", failingPush(503, false), changes{serial, nothingSince}, openapi.CauseTargetFails, "", "seek"},
		{
			"500 at concurrency 1", failingPush(500, true),
			changes{serial, nothingSince},
			"",
			"later records of the partition wait|may fail for others|" + skip, "",
		},
		{
			"429 for all", failingPush(429, false),
			changes{many, nothingSince},
			openapi.CauseTargetOverloaded,
			"accepts nothing|--rate", "cus_7|seek",
		},
		{
			"a rate limit", failingPush(429, false),
			changes{func(p *Push) {
				p.Overloaded, p.Limit, p.AcceptedPerSecond = true, 4, 19.7
			}},
			openapi.CauseTargetOverloaded,
			"about 19 requests a second|push update t c --rate 19,|4 at a time", "cus_7|seek",
		},
		{
			"one slow process", failingPush(0, true),
			changes{healthy, func(p *Push) { p.Limit, p.AcceptedPerSecond = 2, 0.5 }},
			openapi.CauseTargetOverloaded, "--rate 30/m", "",
		},
		{
			"a failing key fills the window", failingPush(500, true),
			changes{full},
			openapi.CauseWindowFull,
			`"big" (9,990 waiting)|all later records`, "only later",
		},
		{
			"a busy key fills the window", failingPush(0, false),
			changes{healthy, full, starved},
			openapi.CauseWindowFull,
			"will not help", "seek",
		},
		{"a busy key", failingPush(0, false), changes{healthy, starved}, openapi.CauseKeyBusy, "cus_7|will not help", "push update"},
		{"many keys fill the window", failingPush(0, false), changes{healthy, full}, "", "push update t c --concurrency 32", ""},
		{
			"slow at concurrency 1", failingPush(0, false),
			changes{healthy, serial, starved},
			"",
			"push update t c --concurrency 16", "",
		},
		{
			"at its own rate", failingPush(0, false),
			changes{healthy, func(p *Push) { p.AtRateLimit, p.Rate = true, 20 }},
			"", "20 requests a second", "--concurrency",
		},
		{
			"the letter is refused", failingPush(400, true),
			changes{func(p *Push) { p.Record.DeadLetterWriteFailed = true }},
			"", "dead-letter topic exists", "seek",
		},
	} {
		for _, change := range c.changes {
			change(&c.push)
		}
		v := c.push.Diagnose()
		text := v.Reason + " " + v.Advice
		if v.Cause != c.cause {
			t.Errorf("%s: got %+v, want the cause %q", c.name, v, c.cause)
		}

		for want := range strings.SplitSeq(c.includes, "|") {
			if !strings.Contains(text, want) {
				t.Errorf("%s: got %q, want %q in it", c.name, text, want)
			}
		}

		for unwanted := range strings.SplitSeq(c.omits, "|") {
			if unwanted != "" && strings.Contains(text, unwanted) {
				t.Errorf("%s: got %q, want it without %q", c.name, text, unwanted)
			}
		}
	}
}
