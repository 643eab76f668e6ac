package outages

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/status"
)

// maxTopicsInOutageFinding is how many topics an outage alert lists by name. Further topics are only counted.
const maxTopicsInOutageFinding = 20

// attentionPeriod is how long after its end the status page shows an outage as needing attention.
const attentionPeriod = time.Hour

// A redeliveryPeriod is the time range for which a sender should be asked to redeliver its webhooks. It spans
// all outages that the sender's own retries did not cover. Times are Unix milliseconds.
type redeliveryPeriod struct {
	from, to        int64
	multipleOutages bool
}

// Findings returns status-page alerts that tell the operator when webhooks may have been missed during the
// last day, so that the senders can redeliver them. Topics that missed the same period share one alert. All
// outages are considered, because a quick restart must not hide a long outage before it.
func (t *Tracker) Findings(ctx context.Context, now time.Time) []openapi.Finding {
	heartbeat := t.durable.Load()
	if heartbeat == nil {
		return nil
	}

	since := now.Add(-outageFindingRetention)
	listed := outagesEndedAfter(heartbeat.Outages, since)
	if len(listed) == 0 && !t.hasDecryptionOutageSince(since) {
		return nil
	}

	sources := t.config.Sources.All()
	// Ignore outages that end in the future. They are recorded when a server starts with its clock far ahead,
	// and their alerts would stay active until that time.
	inFuture := func(o outage) bool { return o.To > now.Add(status.ClockTolerance).UnixMilli() }
	listed = slices.DeleteFunc(slices.Clone(listed), inFuture)

	var recent, older topicsByRedeliveryPeriod
	for _, src := range sources {
		// Skip a webhook source whose secrets cannot be decrypted. Its outage has not ended, and the alert
		// about the secret key already says what to do.
		if src.Undecryptable {
			continue
		}

		all := outagesEndedAfter(t.periodsMissedBy(ctx, src, heartbeat.Outages, now), since)
		all = slices.DeleteFunc(slices.Clone(all), inFuture)
		recentCount := len(outagesEndedAfter(all, now.Add(-attentionPeriod)))
		recent.addTopic(src, computeRedeliveryPeriod(src, all[:recentCount]))
		older.addTopic(src, computeRedeliveryPeriod(src, all[recentCount:]))
	}

	findings := slices.Concat(recent.toFindings(status.LevelAttention), older.toFindings(status.LevelOver))
	if len(findings) > 0 || len(listed) == 0 {
		return findings
	}
	if len(sources) == 0 || slices.ContainsFunc(sources, func(src Source) bool { return src.Undecryptable }) {
		return findings
	}

	return []openapi.Finding{newFindingWithoutAffectedTopics(sources, listed)}
}

// newFindingWithoutAffectedTopics reports outages in which none of the current topics has missed a webhook. Only the
// current sources are known, so it cannot promise that nothing was lost: a source may have been deleted since, or its
// topic may have been deleted and created again. outages must be ordered newest first, and must not be empty.
func newFindingWithoutAffectedTopics(sources []Source, outages []outage) openapi.Finding {
	// If a source would have missed webhooks but is not affected, it is newer than the outage.
	var newer []string
	for _, src := range sources {
		if computeRedeliveryPeriod(src, outages) != (redeliveryPeriod{}) {
			newer = append(newer, src.Topic)
		}
	}

	advice := "The senders of the current sources retry by themselves. " +
		"If another sender had a source then, have it redeliver that period."
	if len(newer) > 0 {
		advice = "You have created " + describeTopics(newer) + ", or a source there, since then. " +
			"If a sender used an earlier topic or source at that time, have it redeliver that period."
	}

	period := computeRedeliveryPeriod(Source{}, outages)
	return openapi.Finding{
		Code:     status.CodeHookOutage,
		Level:    status.LevelOver,
		Since:    formatMillis(period.from),
		Sentence: fmt.Sprintf("Webhooks may have been turned away %s, because no server was ready.", period.describe()),
		Advice:   advice,
	}
}

// outagesEndedAfter returns the outages that ended after t. The input must be ordered newest first.
func outagesEndedAfter(outages []outage, t time.Time) []outage {
	if at := slices.IndexFunc(outages, func(o outage) bool { return o.To <= t.UnixMilli() }); at >= 0 {
		return outages[:at]
	}
	return outages
}

// topicsByRedeliveryPeriod groups topics by the period for which their senders should redeliver webhooks.
type topicsByRedeliveryPeriod struct {
	// periods lists the distinct time ranges for which webhooks should be redelivered, in the order in which
	// they were added. It allows iterating over the topics map in a stable order.
	periods []redeliveryPeriod
	topics  map[redeliveryPeriod][]string
}

func (r *topicsByRedeliveryPeriod) addTopic(src Source, period redeliveryPeriod) {
	if period == (redeliveryPeriod{}) {
		return
	}

	if r.topics == nil {
		r.topics = map[redeliveryPeriod][]string{}
	}
	if r.topics[period] == nil {
		r.periods = append(r.periods, period)
	}
	r.topics[period] = append(r.topics[period], src.Topic)
}

// toFindings returns one status-page alert for each redelivery period, which names the affected topics.
func (r *topicsByRedeliveryPeriod) toFindings(level string) (findings []openapi.Finding) {
	for _, period := range r.periods {
		findings = append(findings, period.toFinding(level, r.topics[period]))
	}
	return findings
}

// computeRedeliveryPeriod returns the period in which a source may have lost webhooks, or the zero value if
// there is none. It ignores short outages if the sender retries automatically. outages must be ordered newest
// first.
func computeRedeliveryPeriod(src Source, outages []outage) (period redeliveryPeriod) {
	for _, o := range outages {
		if src.SenderRetries && o.isShort() {
			continue
		}
		period = redeliveryPeriod{from: o.From, to: max(period.to, o.To), multipleOutages: period.to != 0 || o.Merged}
	}
	return period
}

// describe returns the words that name the period in an alert.
func (period redeliveryPeriod) describe() string {
	when := "from %s to %s"
	if period.multipleOutages {
		when = "several times between %s and %s"
	}
	return fmt.Sprintf(when, formatMillis(period.from), formatMillis(period.to))
}

func (period redeliveryPeriod) toFinding(level string, topics []string) openapi.Finding {
	f := openapi.Finding{
		Code:  status.CodeHookOutage,
		Level: level,
		Since: formatMillis(period.from),
		Sentence: fmt.Sprintf("Webhooks for %s may have been turned away %s, because no server was ready.",
			describeTopics(topics), period.describe()),
		Advice: "Have the senders redeliver that period: not all do by themselves. " +
			"Events that have arrived are not stored again. " +
			status.Command("source show", "", topics[0]) + " lists the outages.",
	}
	if len(topics) == 1 {
		f.Topic = topics[0]
	}
	return f
}

// describeTopics returns the words that name one or more topics in an alert, such as: topics "a", "b".
func describeTopics(topics []string) string {
	if len(topics) == 1 {
		return fmt.Sprintf("topic %q", topics[0])
	}

	quoted := make([]string, min(len(topics), maxTopicsInOutageFinding))
	for i := range quoted {
		quoted[i] = strconv.Quote(topics[i])
	}
	words := "topics " + strings.Join(quoted, ", ")
	if more := len(topics) - len(quoted); more > 0 {
		words += fmt.Sprintf(" and %d more", more)
	}
	return words
}

func formatMillis(ms int64) string { return codec.FormatTime(time.UnixMilli(ms)) }
