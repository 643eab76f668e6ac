package delivery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

const (
	// longestSilence is how long workers may stay away from overdue records, and how long they have to come back after
	// a start of the server. A shorter [Config.StuckAfter] takes its place.
	longestSilence = time.Minute
)

// findings returns what needs attention. Overdue records that have one finding get another when that ends, so the page
// cannot turn green while they wait.
func (s *standing) findings(c *store.Consumer, l *look) []openapi.Finding {
	stuck := s.stuck(c, l)
	overdue := !s.overdueSince.IsZero()
	away := s.push == nil && !s.held && l.now.Sub(latest(s.active, s.began)) >= min(longestSilence, l.period)
	paused := s.push != nil && s.push.Paused
	switch {
	case paused && overdue && !s.scheduled:
		return []openapi.Finding{s.leftPaused()}
	case paused, away && s.scheduled:
		return nil
	case away && overdue:
		return []openapi.Finding{s.stopped()}
	case len(stuck) > 0 || !overdue:
		return stuck
	case s.push != nil && s.progressed.IsZero() && l.now.Sub(s.began) < l.period:
		return nil // it has only just been given old records
	case s.push != nil:
		return []openapi.Finding{s.pushBehind()}
	case s.scheduled || l.now.Sub(s.began) < l.period: // a nightly job begins with old records, and so does a replay
		return nil
	}
	return []openapi.Finding{s.behind(c, l)}
}

// finding returns a finding without advice. The format gets the consumer, the topic, and a sentence about its records.
func (s *standing) finding(code, format string) openapi.Finding {
	waiting := fmt.Sprintf("%s records wait, the oldest since %s.", status.Grouped(s.lag()), codec.FormatTime(s.oldest))
	if s.lag() == 1 {
		waiting = fmt.Sprintf("1 record has waited since %s.", codec.FormatTime(s.oldest))
	}
	return openapi.Finding{
		Level: status.LevelAttention, Code: code, Topic: s.id.topic, Consumer: s.id.name, Since: codec.FormatTime(s.overdueSince),
		Sentence: fmt.Sprintf(format, s.id.name, s.id.topic, waiting),
	}
}

func (s *standing) pushBehind() openapi.Finding {
	f, why := s.finding(status.CodePushBehind, "The push %s of %s is behind: %s"), s.push.Explain()
	f.Cause, f.Key, f.Sentence = why.Cause, why.Key, strings.TrimSpace(f.Sentence+" "+why.Sentence)
	f.Advice = cmp.Or(why.Advice, "Only the server that sends its records knows why, so on a cluster, look at the other gateways' status pages.")
	return f
}

// command returns a command line about the consumer.
func (s *standing) command(name, flags string) string {
	return status.Command(name, flags, s.id.topic, s.id.name)
}

func (s *standing) leftPaused() openapi.Finding {
	f := s.finding(status.CodePushLeftPaused, "The push %s of %s is paused: %s")
	f.Advice = fmt.Sprintf("When its target is ready, run %s. Retention does not wait for a push. If you pause it regularly, run %s. "+
		"Its pauses then raise no finding.", s.command("push resume", ""), s.command("consumers update", "--scheduled"))
	return f
}

func (s *standing) stopped() openapi.Finding {
	f := s.finding(status.CodeWorkersStopped, "No worker of the consumer %s asks for records of %s: %s")
	f.Since = codec.FormatTime(cmp.Or(s.seen, s.oldest))
	if !s.seen.IsZero() {
		f.Advice = fmt.Sprintf("The last one was seen at %s. ", f.Since)
	}
	f.Advice += fmt.Sprintf("Start a worker: it goes on where the last one stopped. If the consumer runs only now and then, as a nightly job does, "+
		"run %s. If it is no longer needed, %s forgets its position.", s.command("consumers update", "--scheduled"), s.command("consumers delete", ""))
	return f
}

// behind describes workers that are neither stuck nor gone. It says only what the looks have seen, because a worker
// that was killed still holds its lease for a while.
func (s *standing) behind(c *store.Consumer, l *look) openapi.Finding {
	f := s.finding(status.CodeConsumerBehind, "The consumer %s of %s is behind: %s")
	passesOver := slices.ContainsFunc(c.Partitions, func(p store.ConsumerPosition) bool {
		return !p.Done.Empty() && l.now.Sub(s.standstills[p.Partition].since) >= min(unattendedAfter, l.period/2)
	})
	switch quiet := latest(s.progressed, s.began); {
	case passesOver:
		f.Advice = "Its workers have finished later records, but not the oldest, and the others with its key wait. Look at the workers' log."
	case l.now.Sub(quiet) >= min(recently, l.period):
		f.Advice = fmt.Sprintf("Its workers have committed nothing since %s. Check that they still run, and look at their log.", codec.FormatTime(quiet))
	default:
		f.Advice = "Records wait longer than --stuck-after. If the workers' log shows no failures, raise their concurrency, so that they " +
			"handle several keys at once, or start more of them, up to one for each partition."
	}
	return f
}
