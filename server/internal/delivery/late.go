package delivery

import (
	"cmp"
	"fmt"
	"slices"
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
	maxConcurrency = 64 // of a push
)

// findings returns what needs attention. Overdue records that have one finding get another when that ends, so the page
// cannot turn green while they wait.
func (s *standing) findings(c *store.Consumer, l *look) []openapi.Finding {
	stuck := s.stuck(c, l)
	overdue := !s.overdueSince.IsZero()
	away := s.push == nil && !s.held && l.now.Sub(latest(s.active, s.began)) >= min(longestSilence, l.period)
	switch {
	case s.push != nil && s.push.Paused, away && s.scheduled:
		return nil
	case away && overdue:
		return []openapi.Finding{s.stopped()}
	case len(stuck) > 0 || !overdue:
		return stuck
	case s.push != nil && s.progressed.IsZero() && l.now.Sub(s.began) < l.period:
		return nil // it has only just been given old records
	case s.push != nil:
		f := s.finding(status.CodePushBehind, "The push %s of %s is behind: %s")
		f.Advice = pushAdvice(s.push)
		return []openapi.Finding{f}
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

func (s *standing) stopped() openapi.Finding {
	f := s.finding(status.CodeWorkersStopped, "No worker of the consumer %s asks for records of %s: %s")
	f.Since = codec.FormatTime(cmp.Or(s.seen, s.oldest))
	if !s.seen.IsZero() {
		f.Advice = fmt.Sprintf("The last one was seen at %s. ", f.Since)
	}
	f.Advice += fmt.Sprintf("Start a worker: it goes on where the last one stopped. If the consumer runs only now and then, as a nightly job does, "+
		"run oncelog consumers update %[1]s %[2]s --scheduled. If it is no longer needed, oncelog consumers delete %[1]s %[2]s forgets its position.",
		s.id.topic, s.id.name)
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

// pushAdvice says how a push that makes progress can make more.
func pushAdvice(p *openapi.Push) string {
	var failed, tookMs int64
	for i := range p.Attempts {
		a := &p.Attempts[i]
		if tookMs += a.DurationMs; a.Status == nil || *a.Status/100 != 2 {
			failed++
		}
	}
	attempts := int64(len(p.Attempts))
	if slices.ContainsFunc(p.Partitions, func(p openapi.PushPartition) bool { return p.Failing > 0 }) {
		return fmt.Sprintf("Some records fail, and the later ones with their keys wait. oncelog push show %s %s names the last failure.", p.Topic, p.Consumer)
	}
	if failed > 0 && failed*4 >= attempts {
		return fmt.Sprintf("%d of its last %d attempts have failed, and each failure costs a wait. Mend the target first: "+
			"oncelog push show %s %s lists its answers.", failed, attempts, p.Topic, p.Consumer)
	}
	pace := "It delivers"
	if attempts > 0 { // another gateway may be making them
		pace = fmt.Sprintf("The target accepts the records, but takes %s ms for each, and the push sends", status.Grouped(tookMs/attempts))
	}
	switch {
	case p.Concurrency <= 1:
		return pace + " one at a time in each partition. Run oncelog push update with --concurrency 16. " +
			"Records with the same key then still arrive in order."
	case p.Concurrency < maxConcurrency:
		return fmt.Sprintf("%s at most %d at a time. Run oncelog push update with a higher --concurrency, up to %d. "+
			"That helps only if the records have many different keys.", pace, p.Concurrency, maxConcurrency)
	}
	return fmt.Sprintf("%s at most %d at a time, the highest --concurrency. Make the target answer sooner. "+
		"If most records share a few keys, they go one after the other.", pace, p.Concurrency)
}
