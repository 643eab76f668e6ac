package diagnosis

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/status"
)

const maxConcurrency = 64

func (p *Push) explainFailingTarget() Verdict {
	since := "since the server started"
	if !p.LastAccepted.IsZero() {
		since = "since " + codec.FormatTime(p.LastAccepted)
	}

	return newVerdict(openapi.CauseTargetFails, nil,
		fmt.Sprintf("Its target has accepted nothing %s. The last attempt failed at %s: %s.",
			since, codec.FormatTime(p.LastFailure.At), p.LastFailure.Result),
		"Get the target working again, and check the push's URL and secrets. "+
			"The push keeps trying, and goes on by itself.",
		textIf(p.CircuitBreakerOpen, "Until an attempt succeeds, it makes only one a second."),
		textIf(p.Full != nil, "Its window is full, so it tries no later records."),
		fmt.Sprintf("To retry at once, run %s.", p.formatCLICommand("push resume")),
		p.describeDeadLettersOfFailingTarget(),
		p.endlessWaitAdvice())
}

// describeDeadLettersOfFailingTarget says which records become dead letters if the target keeps failing in the same
// way. It returns "" if such failures never count.
func (p *Push) describeDeadLettersOfFailingTarget() string {
	times := pluralize(p.MaxAttempts, "time")
	switch {
	case p.MaxAttempts == 0 || !p.LastFailure.Counts:
		return ""
	case p.LastFailure.WasClosed && p.GaveUpOnClosed:
		return countingStoppedAdvice
	case p.LastFailure.WasClosed:
		return fmt.Sprintf("The first record that fails %s becomes a dead letter. "+
			"Counting then stops until the target responds.", times)
	}
	return fmt.Sprintf("Meanwhile, each record that fails %s becomes a dead letter, unless you run %s.",
		times, p.formatCLICommand("push pause"))
}

// explainOverloadedTarget returns the diagnosis for a webhook target that is overloaded or rate limited. It
// advises the operator to set --rate to the target's known limit. It offers the measured rate only as a
// fallback, because delivery slows down after each rejection, so the measurement is too low.
func (p *Push) explainOverloadedTarget(last Failure) Verdict {
	reason, start := "Its target is overloaded or limits the rate, and accepts nothing at the moment.", ""
	if p.AcceptedPerSecond > 0 {
		words, flag := formatRate(p.AcceptedPerSecond)
		reason = fmt.Sprintf("Its target is overloaded or limits the rate: at the moment it accepts about %s.", words)
		start = fmt.Sprintf("If you do not know it, start with %s, and raise that while nothing is refused.",
			p.formatCLICommand("push update", "--rate", flag))
	}

	return newVerdict(openapi.CauseTargetOverloaded, nil,
		joinSentences(reason, textIf(last.Result != "",
			fmt.Sprintf("It last turned a request away at %s: %s.", codec.FormatTime(last.At), last.Result))),
		"The push has slowed down, and retries what the target turns away.",
		textIf(p.Limit < p.Concurrency, fmt.Sprintf("It sends %d at a time instead of %d.", p.Limit, p.Concurrency)),
		"Give the push the target's limit as its --rate, so that it spaces its requests evenly.",
		start,
		"A higher --concurrency will not help.")
}

func (p *Push) explainFullInFlightWindow() Verdict {
	keys := p.Full.Busiest()
	reason := fmt.Sprintf("Its window for partition %d is full, with %s.",
		p.Full.Partition, pluralize(p.Full.Records, "waiting record"))
	if len(keys) > 0 {
		reason += fmt.Sprintf(" The largest share belongs to %s.", formatKeyList(keys))
	}

	const holdsUp = "While the window is full, all later records of the partition wait, whatever their key."
	if p.Record == nil {
		return newVerdict(openapi.CauseWindowFull, keys, reason, holdsUp, perKeyOrderAdvice)
	}
	return newVerdict(openapi.CauseWindowFull, keys,
		joinSentences(reason, p.Record.describeFailures()),
		holdsUp,
		p.failingRecordAdvice())
}

func (p *Push) explainFailingRecords() Verdict {
	r := p.Record
	if p.isSerial() {
		const holdsUp = "The push keeps trying, and the later records of the partition wait. " +
			"With a --concurrency above 1, only those with the same key would."
		if p.targetAcceptsOtherRecords() {
			return Verdict{
				Cause:  openapi.CauseKeysFail,
				Key:    r.Key,
				Reason: r.describeFailures(),
				Advice: joinSentences(holdsUp, p.failingRecordAdvice()),
			}
		}
		return Verdict{
			Reason: r.describeFailures(),
			Advice: joinSentences(holdsUp, mayFailForOthersAdvice, p.failingRecordAdvice()),
		}
	}

	const holdsUp = "The push keeps trying, and in a failing record's own partition, only later records with the same key wait."
	if p.LastAccepted.IsZero() && p.EndlessWait == nil {
		return Verdict{
			Reason: r.describeFailures(),
			Advice: joinSentences("The push keeps trying.", mayFailForOthersAdvice, p.failingRecordAdvice()),
		}
	}

	keys := p.BusiestFailing()
	reason := fmt.Sprintf("It fails for %s.", pluralize(p.Failing, "record"))
	switch {
	case len(keys) == p.Failing:
		reason = fmt.Sprintf("It fails for %s.", formatKeyList(keys))
	case len(keys) > 0:
		reason += fmt.Sprintf(" The most records wait for %s.", formatKeyList(keys))
	}
	if p.EndlessWait != nil {
		return newVerdict(openapi.CauseKeysFail, keys,
			joinSentences(reason, r.describeFailures()),
			fmt.Sprintf("Fix the target, check the push's URL and secrets, and run %s to retry at once.",
				p.formatCLICommand("push resume")),
			p.endlessWaitAdvice())
	}

	return newVerdict(openapi.CauseKeysFail, keys,
		joinSentences(reason, r.describeFailures()),
		holdsUp,
		textIf(!p.targetAcceptsOtherRecords(), mayFailForOthersAdvice),
		p.failingRecordAdvice())
}

const (
	mayFailForOthersAdvice = "The target has accepted nothing since this record first failed, " +
		"so it may fail for others too."
	countingStoppedAdvice = "A closed connection has already made a dead letter, " +
		"so counting has stopped until the target responds."
	perKeyOrderAdvice = "The records of one key go one after the other, so a higher --concurrency will not help. " +
		"Make the target answer sooner, or, if their order does not matter, let the sender give them finer keys."
)

func (p *Push) explainDeadLetterWriteFailure() Verdict {
	return Verdict{
		Reason: p.Record.describeFailures(),
		Advice: fmt.Sprintf("Check that the dead-letter topic exists and takes records. Then run %s to retry at once.",
			p.formatCLICommand("push resume")),
	}
}

// failingRecordAdvice tells the operator what to do about a record whose delivery keeps failing. It suggests
// skipping the record only if the record will not be dead-lettered automatically.
func (p *Push) failingRecordAdvice() string {
	r := p.Record
	fix := fmt.Sprintf("Fix the target, and run %s to retry at once.", p.formatCLICommand("push resume"))
	failures := pluralize(p.MaxAttempts, "such failure")
	switch {
	case r.WillDeadLetter && r.Last.Counts:
		return joinSentences(fix, fmt.Sprintf(
			"Otherwise the record becomes a dead letter after %s, and you can resend it later.", failures))
	case r.WillDeadLetter:
		return joinSentences(fix, fmt.Sprintf(
			"The push puts the record aside only after %s with other records accepted in between.", failures))
	}

	letters := "The push never puts a record aside for such a failure."
	switch {
	case p.MaxAttempts == 0:
		letters = textIf(r.Last.Counts, fmt.Sprintf(
			"Or let the push put such records aside in a dead-letter topic, with %s.",
			p.formatCLICommand("push update", "--dead-letter-topic TOPIC")))
	case r.Last.WasClosed && p.GaveUpOnClosed:
		letters = countingStoppedAdvice
	}
	return joinSentences(fix, letters, textIf(!r.HasEarlierUndelivered, fmt.Sprintf(
		"As a last resort, skip the record with %s. That leaves no copy to resend later.",
		p.formatCLICommand("consumers seek", fmt.Sprintf("--partition %d --to %d", r.Partition, r.Offset+1)))))
}

// endlessWaitAdvice says why the wait of added partitions does not end by itself, and how to end it. It returns "" if
// there is no such wait.
func (p *Push) endlessWaitAdvice() string {
	wait := p.EndlessWait
	if wait == nil {
		return ""
	}

	seek := p.formatCLICommand("consumers seek", fmt.Sprintf("--partition %d --to %d", p.Record.Partition, wait.Offset))
	return joinSentences(
		"The push has no other record to try, because the added partitions wait for the failing ones.",
		textIf(p.MaxAttempts > 0, "Such a failure counts towards a dead letter only after the target has accepted "+
			"another record, so the wait does not end by itself."),
		fmt.Sprintf("If the target refuses only the failing keys, end the wait with %s. "+
			"That skips %s, and leaves no dead letter.", seek, pluralize(wait.Undelivered, "undelivered record")))
}

func (p *Push) explainHotKey(keys []Key) Verdict {
	return newVerdict(openapi.CauseKeyBusy, keys,
		fmt.Sprintf("The largest share belongs to %s.", formatKeyList(keys)),
		p.describeTargetLatency(),
		perKeyOrderAdvice)
}

func (p *Push) explainRateLimitReached() Verdict {
	words, _ := formatRate(p.Rate)
	return Verdict{
		Advice: fmt.Sprintf("The push keeps to its rate of %s. "+
			"If the target can take more, run oncelog push update with a higher --rate.", words),
	}
}

// explainLowThroughput advises the operator on how to speed up a push subscription that has no failures.
func (p *Push) explainLowThroughput() Verdict {
	advice := fmt.Sprintf("The push sends %d at a time, the highest --concurrency. Make the target answer sooner.",
		p.Concurrency)
	switch {
	case p.isSerial():
		advice = fmt.Sprintf("The push sends one at a time in each partition. "+
			"If the records have different keys, run %s. "+
			"Records with the same key then still arrive in order.",
			p.formatCLICommand("push update", "--concurrency 16"))
	case p.Concurrency < maxConcurrency:
		advice = fmt.Sprintf("The push sends at most %d at a time. If the target can take more, run %s.",
			p.Concurrency,
			p.formatCLICommand("push update", "--concurrency", strconv.Itoa(min(2*p.Concurrency, maxConcurrency))))
	}
	return Verdict{Advice: joinSentences(p.describeTargetLatency(), advice)}
}

func (p *Push) describeTargetLatency() string {
	return textIf(p.MeanLatency > 0, fmt.Sprintf("The target takes about %s ms for each record.",
		status.Grouped(max(1, int64(p.MeanLatency/time.Millisecond)))))
}

func (p *Push) formatCLICommand(name string, flags ...string) string {
	return status.Command(name, strings.Join(flags, " "), p.Topic, p.Consumer)
}

func (r *Record) describeFailures() string {
	return fmt.Sprintf("Offset %d of partition %d%s has failed %s, last at %s: %s.", r.Offset, r.Partition,
		textIf(r.Key != "", fmt.Sprintf(", with the key %.100q,", r.Key)), pluralize(r.Times, "time"),
		codec.FormatTime(r.Last.At), r.Last.Result)
}

// formatRate formats a request rate both as prose and as a value for the --rate flag. It rounds down, so that a
// recommended rate stays below the target's limit.
func formatRate(perSecond float64) (words, flag string) {
	if perSecond >= 3 {
		return pluralize(int(perSecond), "request") + " a second", strconv.Itoa(int(perSecond))
	}
	n := int(math.Max(1, 60*perSecond))
	return pluralize(n, "request") + " a minute", fmt.Sprintf("%d/m", n)
}

// formatKeyList formats a non-empty list of record keys, for example: the keys "anna" (12 waiting) and "ben" (3
// waiting).
func formatKeyList(keys []Key) string {
	names := make([]string, len(keys))
	for i, k := range keys {
		names[i] = fmt.Sprintf("%.100q (%s waiting)", k.Text, status.Grouped(int64(k.Records)))
	}
	if last := len(names) - 1; last > 0 {
		return "the keys " + strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return "the key " + names[0]
}

func pluralize(n int, thing string) string {
	return status.Grouped(int64(n)) + " " + thing + textIf(n != 1, "s")
}

func textIf(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

// joinSentences joins its non-empty arguments with spaces.
func joinSentences(all ...string) string {
	return strings.Join(slices.DeleteFunc(all, func(s string) bool { return s == "" }), " ")
}
