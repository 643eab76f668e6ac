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
	"github.com/oncelog/oncelog/server/internal/traits"
	"github.com/oncelog/oncelog/store"
)

const (
	// maxWorkerAbsence is how long a lagging consumer may go without workers before the status page can report
	// them as stopped. It also gives workers time to reconnect after a server restart. [Config.StuckAfter]
	// applies instead if it is shorter.
	maxWorkerAbsence = time.Minute
)

// diagnoseLag returns the findings (status-page alerts) that explain why a consumer lags. If no specific cause
// applies but records have waited too long, it falls back to a general "behind" alert, so the status page does
// not turn green too early.
func (s *consumerStatus) diagnoseLag(c *store.Consumer, sc *scan) []openapi.Finding {
	stuck := s.findStuckPartitions(c, sc)
	overdue := !s.overdueSince.IsZero()
	quietFor := sc.now.Sub(latestTime(s.activeAt, s.laggingSince))
	away := s.push == nil && !s.leased && quietFor >= min(maxWorkerAbsence, sc.stuckAfter)
	paused := s.push != nil && s.push.Paused

	switch {
	case paused && overdue && !s.scheduled:
		return []openapi.Finding{s.newWebhookPausedFinding()}
	case paused, away && s.scheduled:
		return nil
	case away && overdue:
		return []openapi.Finding{s.newWorkersStoppedFinding()}
	case len(stuck) > 0 || !overdue:
		return stuck
	case s.push != nil && s.progressedAt.IsZero() && sc.now.Sub(s.laggingSince) < sc.stuckAfter:
		// The push (webhook delivery) has only just started on a backlog of old records, so it is too early to
		// report it as behind.
		return nil
	case s.push != nil:
		return []openapi.Finding{s.newWebhookLagFinding(sc)}
	case s.scheduled || sc.now.Sub(s.laggingSince) < sc.stuckAfter:
		// Old records are no cause for an alert if the consumer is a scheduled job, or has only just begun to
		// lag, as after a seek to an earlier offset.
		return nil
	}
	return []openapi.Finding{s.newConsumerBehindFinding(c, sc)}
}

// newFinding returns a finding (status-page alert) about the consumer, with Advice left empty. format receives
// three arguments: the consumer's name, the topic, and a sentence about the backlog.
func (s *consumerStatus) newFinding(code, format string) openapi.Finding {
	waiting := fmt.Sprintf("%s records wait, the oldest since %s.", status.Grouped(s.lag()), codec.FormatTime(s.oldest))
	if s.lag() == 1 {
		waiting = fmt.Sprintf("1 record has waited since %s.", codec.FormatTime(s.oldest))
	}

	return openapi.Finding{
		Level:    status.LevelAttention,
		Code:     code,
		Topic:    s.id.topic,
		Consumer: s.id.name,
		Since:    codec.FormatTime(s.overdueSince),
		Sentence: fmt.Sprintf(format, s.id.name, s.id.topic, waiting),
	}
}

func (s *consumerStatus) newWebhookLagFinding(sc *scan) openapi.Finding {
	f := s.newFinding(status.CodePushBehind, "The push %q of topic %q is behind: %s")
	why := s.push.Explain()
	f.Cause = why.Cause
	f.Key = why.Key
	f.Sentence = strings.TrimSpace(f.Sentence + " " + why.Sentence)
	f.Advice = cmp.Or(why.Advice, s.adviseLookingAtPush(sc))
	return f
}

// adviseLookingAtPush says where to find out what holds a push up.
func (s *consumerStatus) adviseLookingAtPush(sc *scan) string {
	if traits.Of(sc.engine).SharedByServers {
		return "Only the gateway that sends its records knows why, so also look at the other gateways' status pages."
	}
	return fmt.Sprintf("To see its latest attempts, run %s.", s.formatCLICommand("push show", ""))
}

// formatCLICommand returns an oncelog command line with this consumer's topic and name as its arguments.
func (s *consumerStatus) formatCLICommand(name, flags string) string {
	return status.Command(name, flags, s.id.topic, s.id.name)
}

func (s *consumerStatus) newWebhookPausedFinding() openapi.Finding {
	f := s.newFinding(status.CodePushLeftPaused, "The push %q of topic %q is paused: %s")
	f.Advice = fmt.Sprintf("When its target is ready, run %s. Retention can delete records while they wait. "+
		"If you pause the push regularly, run %s. "+
		"Its pauses then raise no finding.",
		s.formatCLICommand("push resume", ""), s.formatCLICommand("consumers update", "--scheduled"))
	return f
}

func (s *consumerStatus) newWorkersStoppedFinding() openapi.Finding {
	f := s.newFinding(status.CodeWorkersStopped, "No worker of the consumer %q asks for records of topic %q: %s")
	f.Since = codec.FormatTime(cmp.Or(s.workerSeenAt, s.oldest))
	if !s.workerSeenAt.IsZero() {
		f.Advice = fmt.Sprintf("The last one was seen at %s. ", f.Since)
	}

	f.Advice += fmt.Sprintf("Start a worker: it goes on where the last one stopped. "+
		"If the consumer runs only now and then, as a nightly job does, "+
		"run %s. If it is no longer needed, %s forgets its position.",
		s.formatCLICommand("consumers update", "--scheduled"), s.formatCLICommand("consumers delete", ""))
	return f
}

// newConsumerBehindFinding returns the general alert for a lagging consumer whose workers seem to be running.
// They may in fact be dead, because a killed worker keeps its partition lease for a while.
func (s *consumerStatus) newConsumerBehindFinding(c *store.Consumer, sc *scan) openapi.Finding {
	f := s.newFinding(status.CodeConsumerBehind, "The consumer %q of topic %q is behind: %s")
	passesOver := slices.ContainsFunc(c.Partitions, func(p store.ConsumerPosition) bool {
		stall, isStalled := s.stalls[p.Partition]
		return isStalled && !p.Done.Empty() && sc.now.Sub(stall.since) >= min(unattendedAfter, sc.stuckAfter/2)
	})

	switch quiet := latestTime(s.progressedAt, s.laggingSince); {
	case passesOver:
		f.Advice = "Its workers have finished later records, but not the oldest, and the others with its key wait. " +
			"Look at the workers' log."
	case sc.now.Sub(quiet) >= min(maxCommitGap, sc.stuckAfter):
		f.Advice = fmt.Sprintf("Its workers have committed nothing since %s. "+
			"Check that they still run, and look at their log.", codec.FormatTime(quiet))
	case hasGrowthWait(c):
		f.Advice = "Records wait longer than --stuck-after. More workers help only once the added partitions have " +
			"stopped waiting. If the workers' log shows no failures, raise their concurrency, so that they " +
			"handle several keys at once."
	default:
		f.Advice = "Records wait longer than --stuck-after. " +
			"If the workers' log shows no failures, raise their concurrency, so that they " +
			"handle several keys at once, or start more of them, up to one for each partition."
	}
	return f
}
