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

func (p *Push) targetFails() Verdict {
	since := "since the server started"
	if !p.LastAccepted.IsZero() {
		since = "since " + codec.FormatTime(p.LastAccepted)
	}
	return verdict(openapi.CauseTargetFails, nil,
		fmt.Sprintf("Its target has accepted nothing %s. The last attempt failed at %s: %s.", since, codec.FormatTime(p.LastFailure.At), p.LastFailure.Result),
		"Get the target working again, and check the push's URL and secrets. The push keeps trying, and goes on by itself.",
		when(p.Braked, "Until an attempt succeeds, it makes only one a second."),
		when(p.Full != nil, "Its window is full, so it tries no later records."),
		fmt.Sprintf("To retry at once, run %s.", p.command("push resume")),
		when(p.MaxAttempts > 0 && p.LastFailure.Counts, fmt.Sprintf("Meanwhile, each record that fails %s becomes a dead letter, unless you run %s.",
			counted(p.MaxAttempts, "time"), p.command("push pause"))))
}

// overloaded advises the target's own limit first. What it accepts now is less than that, because the push slows down
// after each refusal.
func (p *Push) overloaded(last Failure) Verdict {
	reason, start := "Its target is overloaded or limits the rate, and accepts nothing at the moment.", ""
	if p.Accepts > 0 {
		words, flag := pace(p.Accepts)
		reason = fmt.Sprintf("Its target is overloaded or limits the rate: at the moment it accepts about %s.", words)
		start = fmt.Sprintf("If you do not know it, start with %s, and raise that while nothing is refused.", p.command("push update", "--rate", flag))
	}
	return verdict(openapi.CauseTargetOverloaded, nil,
		sentences(reason, when(last.Result != "", fmt.Sprintf("It last turned a request away at %s: %s.", codec.FormatTime(last.At), last.Result))),
		"The push has slowed down, and retries what the target turns away.",
		when(p.Limit < p.Concurrency, fmt.Sprintf("It sends %d at a time instead of %d.", p.Limit, p.Concurrency)),
		"Give the push the target's limit as its --rate, so that it spaces its requests evenly.", start, "A higher --concurrency will not help.")
}

func (p *Push) windowFull() Verdict {
	keys := p.Full.Busiest()
	reason := fmt.Sprintf("Its window for partition %d is full, with %s.", p.Full.Partition, counted(p.Full.Records, "waiting record"))
	if len(keys) > 0 {
		reason += fmt.Sprintf(" The largest share belongs to %s.", list(keys))
	}
	const holdsUp = "While the window is full, all later records of the partition wait, whatever their key."
	if p.Record == nil {
		return verdict(openapi.CauseWindowFull, keys, reason, holdsUp, oneAfterTheOther)
	}
	return verdict(openapi.CauseWindowFull, keys, sentences(reason, p.Record.describe()), holdsUp, p.remedy())
}

func (p *Push) recordsFail() Verdict {
	r := p.Record
	if p.serial() {
		const holdsUp = "The push keeps trying, and the later records of the partition wait. With a --concurrency above 1, only those with the same key would."
		if p.acceptsOthers() {
			return Verdict{Cause: openapi.CauseKeysFail, Key: r.Key, Reason: r.describe(), Advice: sentences(holdsUp, p.remedy())}
		}
		return Verdict{Reason: r.describe(), Advice: sentences(holdsUp, unsure, p.remedy())}
	}
	const holdsUp = "The push keeps trying, and only later records with the same key wait."
	if p.LastAccepted.IsZero() {
		return Verdict{Reason: r.describe(), Advice: sentences("The push keeps trying.", unsure, p.remedy())}
	}
	keys := p.BusiestFailing()
	reason := fmt.Sprintf("It fails for %s.", counted(p.Failing, "record"))
	switch {
	case len(keys) == p.Failing:
		reason = fmt.Sprintf("It fails for %s.", list(keys))
	case len(keys) > 0:
		reason += fmt.Sprintf(" The most records wait for %s.", list(keys))
	}
	return verdict(openapi.CauseKeysFail, keys, sentences(reason, r.describe()), holdsUp, when(!p.acceptsOthers(), unsure), p.remedy())
}

const (
	unsure           = "The target has accepted nothing since this record first failed, so it may fail for others too."
	oneAfterTheOther = "The records of one key go one after the other, so a higher --concurrency will not help. Make the target answer sooner, " +
		"or, if their order does not matter, let the sender give them finer keys."
)

func (p *Push) letterRefused() Verdict {
	return Verdict{Reason: p.Record.describe(), Advice: fmt.Sprintf("Check that the dead-letter topic exists and takes records. Then run %s to retry at once.", p.command("push resume"))}
}

// remedy says what to do about a record that fails. It mentions skipping only if no dead letter will come.
func (p *Push) remedy() string {
	r := p.Record
	fix := fmt.Sprintf("Fix the target, and run %s to retry at once.", p.command("push resume"))
	failures := counted(p.MaxAttempts, "such failure")
	switch {
	case r.WillGiveUp && r.Last.Counts:
		return sentences(fix, fmt.Sprintf("Otherwise the record becomes a dead letter after %s, and you can resend it later.", failures))
	case r.WillGiveUp:
		return sentences(fix, fmt.Sprintf("The push puts the record aside only after %s with other records accepted in between.", failures))
	}
	letters := "The push never puts a record aside for such a failure."
	if p.MaxAttempts == 0 {
		letters = when(r.Last.Counts, fmt.Sprintf("Or let the push put such records aside in a dead-letter topic, with %s.", p.command("push update", "--dead-letter-topic TOPIC")))
	}
	return sentences(fix, letters, when(!r.BehindOpen, fmt.Sprintf(
		"As a last resort, skip the record with %s. That leaves no copy to resend later.",
		p.command("consumers seek", fmt.Sprintf("--partition %d --to %d", r.Partition, r.Offset+1)))))
}

func (p *Push) keyBusy(keys []Key) Verdict {
	return verdict(openapi.CauseKeyBusy, keys, fmt.Sprintf("The largest share belongs to %s.", list(keys)), p.pace(), oneAfterTheOther)
}

func (p *Push) atRate() Verdict {
	words, _ := pace(p.Rate)
	return Verdict{Advice: fmt.Sprintf("The push keeps to its rate of %s. If the target can take more, run oncelog push update with a higher --rate.", words)}
}

// slow says how a push can deliver more when nothing fails.
func (p *Push) slow() Verdict {
	advice := fmt.Sprintf("The push sends %d at a time, the highest --concurrency. Make the target answer sooner.", p.Concurrency)
	switch {
	case p.serial():
		advice = fmt.Sprintf("The push sends one at a time in each partition. If the records have different keys, run %s. "+
			"Records with the same key then still arrive in order.", p.command("push update", "--concurrency 16"))
	case p.Concurrency < maxConcurrency:
		advice = fmt.Sprintf("The push sends at most %d at a time. If the target can take more, run %s.",
			p.Concurrency, p.command("push update", "--concurrency", strconv.Itoa(min(2*p.Concurrency, maxConcurrency))))
	}
	return Verdict{Advice: sentences(p.pace(), advice)}
}

func (p *Push) pace() string {
	return when(p.Takes > 0, fmt.Sprintf("The target takes about %s ms for each record.", status.Grouped(max(1, int64(p.Takes/time.Millisecond)))))
}

func (p *Push) command(name string, flags ...string) string {
	return status.Command(name, strings.Join(flags, " "), p.Topic, p.Consumer)
}

func (r *Record) describe() string {
	return fmt.Sprintf("Offset %d of partition %d%s has failed %s, last at %s: %s.", r.Offset, r.Partition,
		when(r.Key != "", fmt.Sprintf(", with the key %.100q,", r.Key)), counted(r.Times, "time"), codec.FormatTime(r.Last.At), r.Last.Result)
}

// pace returns a rate in words, and as the value of --rate. It rounds down, so that advice stays below a limit.
func pace(perSecond float64) (words, flag string) {
	if perSecond >= 3 {
		return counted(int(perSecond), "request") + " a second", strconv.Itoa(int(perSecond))
	}
	n := int(math.Max(1, 60*perSecond))
	return counted(n, "request") + " a minute", fmt.Sprintf("%d/m", n)
}

// list names keys, as in: the keys "anna" (12 waiting) and "ben" (3 waiting).
func list(keys []Key) string {
	names := make([]string, len(keys))
	for i, k := range keys {
		names[i] = fmt.Sprintf("%.100q (%s waiting)", k.Text, status.Grouped(int64(k.Records)))
	}
	if last := len(names) - 1; last > 0 {
		return "the keys " + strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return "the key " + names[0]
}

func counted(n int, thing string) string {
	return status.Grouped(int64(n)) + " " + thing + when(n != 1, "s")
}

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

// sentences joins those that are not empty.
func sentences(all ...string) string {
	return strings.Join(slices.DeleteFunc(all, func(s string) bool { return s == "" }), " ")
}
